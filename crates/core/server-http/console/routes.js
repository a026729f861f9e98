// The routes of a policy.

import { code, h, size, table } from "./dom.js";

/** @typedef {{ methods?: string[], path: string, action: string, right?: string | string[], [more: string]: unknown }} PolicyRoute */

/** @param {string} title @param {unknown[]} routes Items of the rule `gossamer_routes`, whose form the core has checked. */
export function routeTable(title, routes) {
  const rows = /** @type {PolicyRoute[]} */ (routes).map(row);
  return rows.length > 0 && [h("h2", {}, title), table(["Methods", "Path", "Action", "Right", "More"], rows)];
}

/** @param {PolicyRoute} route */
const row = ({ methods, path, action, right, ...rest }) => [
  methods?.join(", "),
  code(path),
  action,
  [right].flat().join(", "),
  Object.entries(rest).map(([key, value]) => h("div", { class: "faint" }, setting(key, value))),
];

/** @param {string} key @param {unknown} value */
const setting = (key, value) =>
  key === "bytes_max" && typeof value === "number" ? `${key}: ${size(value)}` : `${key}: ${value}`;
