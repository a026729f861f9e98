// The routes of a policy.

import { code, h, table } from "./dom.js";

/** @import { Json } from "./dom.js" */

/** @param {string} title @param {Json[]} routes */
export function routeTable(title, routes) {
  /** @param {Json} route */
  const row = ({ methods, path, action, right, ...rest }) => [
    methods?.join(", "), code(path), action, [right].flat().join(", "),
    Object.entries(rest).map(([key, value]) => h("div", { class: "faint" }, `${key}: ${value}`)),
  ];
  return routes.length > 0 && [h("h2", {}, title), table(["Methods", "Path", "Action", "Right", "More"], routes.map(row))];
}
