// The members of the mesh, and what leads to which plugin.

import { get } from "./api.js";
import { badge, card, code, empty, h, link, live, short, table } from "./dom.js";
import { Load, picture } from "./picture.js";
import { subscribed } from "./subscriptions.js";

/** @import { Json, View } from "./dom.js" */

/** @param {View} view */
export async function mesh(view) {
  /** @param {Json} one */
  const row = (one) => [one.role, [short(one.node), one.me && " (this core)"], badge(one.leaving ? "leaving" : one.state), one.version, code(one.address)];
  /** @param {Json} one */
  const suspicion = (one) => [short(one.accused), short(one.accuser), one.seconds_ago < 60 ? "in the last minute" : `${Math.floor(one.seconds_ago / 60)} min ago`, one.outcome];
  const load = new Load();
  const render = async () => {
    load.renew();
    const { members, suspicions } = await get("members");
    const sorted = members.toSorted((/** @type {Json} */ a, /** @type {Json} */ b) => String(a.role).localeCompare(b.role));
    return [
      picture(members, load),
      members.length === 1 && empty("No plugin has joined. ", code("gossamer token create --plugin static"), " lets one in."),
      table(["Role", "Node", "State", "Version", "Address"], sorted.map(row)),
      suspicions.length > 0 && [h("h2", {}, "Recent suspicions"), table(["Of", "By", "When", "Outcome"], suspicions.toReversed().map(suspicion))],
    ];
  };
  return [h("h1", {}, "Mesh"), await live(view, render)];
}

/** @param {View} view */
export async function routes(view) {
  /** @param {Json} route */
  const row = (route) => [
    [
      [`/artifacts/${route.plugin}/`, ...route.media_types].map((way) => h("div", {}, code(way))),
      route.subscription && [h("div", { class: "faint" }, "Subscribes to the events of"), subscribed(route.subscription)],
    ],
    [link(`rollouts/${route.plugin}`, route.plugin), ` ${route.version}`],
    route.instances.length || h("span", { class: "badge warn" }, "none; files are still served"),
  ];
  /** @param {Json} conflict */
  const conflict = ({ summary, witness }) =>
    card("bad", summary, witness && h("div", {}, "For example ", link(`try?${new URLSearchParams({ method: witness.method, url: witness.path, headers: witness.accept ? `Accept: ${witness.accept}` : "" })}`, `${witness.method} ${witness.path}`)));
  const render = async () => {
    const [all, { policies, overlaps }] = await Promise.all([get("routes"), get("policies")]);
    const kept = policies.flatMap((/** @type {Json} */ policy) =>
      policy.not_routed.map((/** @type {Json} */ one) => card("warn", `${policy.name} ${one.version} is not routed to: ${one.reason}`)));
    const differing = all.cores.filter((/** @type {Json} */ core) => core.agrees !== true);
    const conflicts = [...[...all.conflicts, ...overlaps].map(conflict), ...kept, ...differing.map((/** @type {Json} */ core) => card("warn", "The core ", short(core.node), core.agrees === false ? " has other routes." : " has not yet said which routes it has."))];
    return [
      table(["Path and media types", "Lead to", "Instances"], all.routes.map(row), empty("No plugin has announced a route. The registry answers below /v2.")),
      table(["Host", "Prefix", "Mounted plugin"], all.mounts.map((/** @type {Json} */ mount) => [mount.host ?? "any", code(mount.prefix ?? "/"), mount.plugin])),
      h("h2", {}, "Conflicts"),
      conflicts.length > 0 ? conflicts : empty("No two plugins claim the same, and all cores agree."),
    ];
  };
  return [h("h1", {}, "Routes"), await live(view, render)];
}
