// The members of the mesh, and what leads to which plugin.

import { get } from "./api.js";
import { badge, card, code, empty, h, link, live, short, table, when } from "./dom.js";
import { Load, picture, roleOf } from "./picture.js";
import { subscribed } from "./subscriptions.js";

/** @import { View } from "./dom.js" */
/** @import { Conflict, Member, Route, Suspicion, Witness } from "./types/openapi.d.ts" */

/** @param {View} view */
export async function mesh(view) {
  /** @param {Member} one */
  const row = (one) => [
    roleOf(one),
    [short(one.node), one.me && " (this core)"],
    badge(one.leaving ? "leaving" : one.state),
    one.version,
    code(one.address),
  ];
  /** @param {Suspicion} one */
  const suspicion = (one) => [
    short(one.accused),
    short(one.accuser),
    when(Date.now() / 1000 - one.seconds_ago),
    one.outcome,
  ];
  const load = new Load();
  const render = async () => {
    const [{ members, suspicions }] = await Promise.all([get("members"), load.renew()]);
    const sorted = members.toSorted((a, b) => roleOf(a).localeCompare(roleOf(b)));
    return [
      picture(members, load),
      members.length === 1 &&
        empty("No plugin has joined. ", code("gossamer token create --plugin static"), " lets one in."),
      table(["Role", "Node", "State", "Version", "Address"], sorted.map(row)),
      suspicions.length > 0 && [
        h("h2", {}, "Recent suspicions"),
        table(["Of", "By", "When", "Outcome"], suspicions.toReversed().map(suspicion)),
      ],
    ];
  };
  return [h("h1", {}, "Mesh"), await live(view, render)];
}

/** @param {View} view */
export async function routes(view) {
  /** @param {Route} route */
  const row = (route) => [
    [
      [`/artifacts/${route.plugin}/`, ...route.media_types].map((way) => h("div", {}, code(way))),
      route.subscription && [
        h("div", { class: "faint" }, "Subscribes to the events of"),
        subscribed(route.subscription),
      ],
    ],
    [link(`rollouts/${route.plugin}`, route.plugin), ` ${route.version}`],
    route.instances.length || h("span", { class: "badge warn" }, "none; files are still served"),
  ];
  /** @param {Conflict} conflict */
  const conflict = ({ summary, witness }) =>
    card("bad", summary, witness && h("div", {}, "For example ", trialLink(witness)));
  const render = async () => {
    const [all, { policies, overlaps }] = await Promise.all([get("routes"), get("policies")]);
    const kept = policies.flatMap((policy) =>
      policy.not_routed.map((one) => card("warn", `${policy.name} ${one.version} is not routed to: ${one.reason}`)),
    );
    const differing = all.cores.filter((core) => core.agrees !== true);
    const conflicts = [
      ...[...all.conflicts, ...overlaps].map(conflict),
      ...kept,
      ...differing.map((core) =>
        card(
          "warn",
          "The core ",
          short(core.node),
          core.agrees === false ? " has other routes." : " has not yet said which routes it has.",
        ),
      ),
    ];
    return [
      table(
        ["Path and media types", "Lead to", "Instances"],
        all.routes.map(row),
        empty("No plugin has announced a route. The registry answers below /v2."),
      ),
      table(
        ["Host", "Prefix", "Mounted plugin"],
        all.mounts.map((mount) => [mount.host ?? "any", code(mount.prefix ?? "/"), mount.plugin]),
      ),
      h("h2", {}, "Conflicts"),
      conflicts.length > 0 ? conflicts : empty("No two plugins claim the same, and all cores agree."),
    ];
  };
  return [h("h1", {}, "Routes"), await live(view, render)];
}

/** A link to the page that tries this request. @param {Witness} witness */
function trialLink({ method, path, accept }) {
  const headers = accept?.length ? `Accept: ${accept.join(", ")}` : "";
  return link(`try?${new URLSearchParams({ method, url: path, headers })}`, `${method} ${path}`);
}
