// The members of the mesh as a picture, and what leads to which plugin.

import { get } from "./api.js";
import { badge, card, code, empty, h, link, live, short, svg, table } from "./dom.js";

/** @import { Json, View } from "./dom.js" */

const [WIDTH, HEIGHT] = [900, 440];

/** A place for each of some members around a point, as the seeds of a sunflower have it.
 * @param {number} index @param {number} spacing @param {number[]} centre */
function seat(index, spacing, [x, y]) {
  const [radius, angle] = [spacing * Math.sqrt(index), index * 2.39996];
  return [x + radius * Math.cos(angle), y + radius * Math.sin(angle)];
}

/** The cores in the middle, and around them a group for each plugin and one for the agents. @param {Json[]} members */
function picture(members) {
  const groups = new Map([["core", /** @type {Json[]} */ ([])]]);
  for (const member of members.toSorted((a, b) => String(a.role).localeCompare(b.role))) {
    const name = member.role?.replace("plugin/", "") ?? "joining";
    groups.set(name, [...(groups.get(name) ?? []), member]);
  }
  const middle = [WIDTH / 2, HEIGHT / 2 - 10];
  const room = Math.min(48, 700 / groups.size);
  const drawn = [...groups].map(([name, group], index) => {
    const angle = ((index - 1) / (groups.size - 1)) * 2 * Math.PI + 0.35;
    const centre = index === 0 ? middle : [middle[0] + 350 * Math.cos(angle), middle[1] + 150 * Math.sin(angle)];
    const radius = Math.max(2, Math.min(index === 0 ? 16 : 11, room / (1.9 * Math.sqrt(group.length))));
    const spacing = radius * (group.length < 4 ? 2.1 : 1.5);
    const dots = group.map((member, place) => {
      const [cx, cy] = seat(place, spacing, centre);
      const tone = member.state !== "alive" ? "bad" : member.leaving ? "warn" : index === 0 ? "" : "good";
      return svg("circle", { cx, cy, r: radius, class: tone }, svg("title", {}, `${name} ${member.node} at ${member.address}: ${member.state}`));
    });
    const below = centre[1] + spacing * Math.sqrt(Math.max(0, group.length - 1)) + radius + 18;
    const label = groups.size <= 24 && svg("text", { x: centre[0], y: below, "text-anchor": "middle" }, group.length > 1 ? `${name} × ${group.length}` : name);
    return { edge: svg("line", { x1: middle[0], y1: middle[1], x2: centre[0], y2: centre[1] }), dots, label };
  });
  const attributes = { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, role: "img", "aria-label": `${members.length} members; the table lists them` };
  return card("", svg("svg", attributes, drawn.map((one) => one.edge), drawn.map((one) => [one.dots, one.label])));
}

/** @param {View} view */
export async function mesh(view) {
  /** @param {Json} one */
  const row = (one) => [one.role, [short(one.node), one.me && " (this core)"], badge(one.leaving ? "leaving" : one.state), one.version, code(one.address)];
  /** @param {Json} one */
  const suspicion = (one) => [short(one.accused), short(one.accuser), `${one.seconds_ago} s ago`, one.outcome];
  const render = async () => {
    const { members, suspicions } = await get("members");
    const sorted = members.toSorted((/** @type {Json} */ a, /** @type {Json} */ b) => String(a.role).localeCompare(b.role));
    return [
      picture(members),
      members.length === 1 && empty("No plugin has joined. ", code("gossamer token create --plugin static"), " lets one in."),
      table(["Role", "Node", "State", "Version", "Address"], sorted.map(row)),
      suspicions.length > 0 && [h("h2", {}, "Recent suspicions"), table(["Of", "By", "When", "Outcome"], suspicions.map(suspicion))],
    ];
  };
  return [h("h1", {}, "Mesh"), await live(view, render)];
}

/** @param {View} view */
export async function routes(view) {
  /** @param {Json} route */
  const row = (route) => [
    [`/artifacts/${route.plugin}/`, ...route.media_types].map((way) => h("div", {}, code(way))),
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
    const differing = all.cores.filter((/** @type {Json} */ core) => core.agrees === false);
    const conflicts = [...[...all.conflicts, ...overlaps].map(conflict), ...kept, ...differing.map((/** @type {Json} */ core) => card("warn", "The core ", short(core.node), " has other routes."))];
    return [
      table(["Path and media types", "Lead to", "Instances"], all.routes.map(row), empty("No plugin has announced a route. The registry answers below /v2.")),
      table(["Host", "Prefix", "Mounted plugin"], all.mounts.map((/** @type {Json} */ mount) => [mount.host ?? "any", code(mount.prefix ?? "/"), mount.plugin])),
      h("h2", {}, "Conflicts"),
      conflicts.length > 0 ? conflicts : empty("No two plugins claim the same, and all cores agree."),
    ];
  };
  return [h("h1", {}, "Routes"), await live(view, render)];
}
