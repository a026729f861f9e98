// Shows JSON of any form as names and values, so that the facts of every format are readable.

import { h, table, when } from "./dom.js";

/** @import { Content } from "./dom.js" */

const DEPTH_MAX = 4;
const COLUMNS_MAX = 9;
const OPEN_ENTRIES_MAX = 30;
const OPEN_CHARACTERS_MAX = 1500;
const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/;

/** @param {unknown} value @returns {value is Record<string, unknown>} */
export const isRecord = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/** @param {unknown} value */
const isBlank = (value) =>
  value === null ||
  value === undefined ||
  value === "" ||
  (typeof value === "object" && Object.keys(value).length === 0);

/** Content that is built when the user opens it. @param {string} summary @param {() => Content} render */
export function folded(summary, render) {
  const box = h("details", {}, h("summary", {}, summary));
  box.addEventListener("toggle", () => box.append(h("div", {}, render())), { once: true });
  return box;
}

/** Leaves out names without content. @param {[string, Content][]} pairs */
export function definitions(pairs) {
  const shown = pairs.filter(([, content]) => content);
  return (
    shown.length > 0 &&
    h(
      "dl",
      { class: "facts" },
      shown.map(([name, content]) => [h("dt", {}, name), h("dd", {}, content)]),
    )
  );
}

/** What people read comes before what is for programs. @param {[string, unknown]} entry */
const rank = ([name]) => (name === "description" ? 0 : name === "checksums" || name.startsWith("_") ? 2 : 1);

/** @param {Record<string, unknown>} facts */
export const facts = (facts) =>
  definitions(
    Object.entries(facts)
      .sort((one, other) => rank(one) - rank(other))
      .map(([name, one]) => [name, !isBlank(one) && value(one, 1)]),
  );

/** @param {string} text @param {number} depth @returns {Content} */
function prose(text, depth) {
  if (TIME.test(text) && !Number.isNaN(Date.parse(text))) return when(text);
  try {
    // Annotations are always text, and often hold JSON.
    if (/^[[{]/.test(text)) return value(JSON.parse(text), depth + 1);
  } catch {
    // Then it is text after all.
  }
  const render = () => h("span", { class: "lines" }, text);
  return text.length > OPEN_CHARACTERS_MAX ? folded(`${text.length.toLocaleString()} characters`, render) : render();
}

/** @param {unknown[]} items @param {number} depth @returns {Content} */
function list(items, depth) {
  const records = items.every(isRecord) ? items : [];
  const columns = [...new Set(records.flatMap((item) => Object.keys(item).filter((key) => !isBlank(item[key]))))];
  if (columns.length === 0 || columns.length > COLUMNS_MAX)
    return h(
      "ul",
      {},
      items.map((item) => h("li", {}, value(item, depth + 1))),
    );
  columns.sort((one, other) => Number(other === "name") - Number(one === "name"));
  return table(
    columns,
    records.map((item) => columns.map((column) => Object.hasOwn(item, column) && value(item[column], depth + 1))),
  );
}

/** @param {unknown} json @param {number} depth @returns {Content} */
function value(json, depth) {
  if (isBlank(json)) return null;
  if (typeof json === "string") return prose(json, depth);
  if (typeof json !== "object" || json === null) return String(json);
  if (depth > DEPTH_MAX) return folded("JSON", () => h("pre", {}, JSON.stringify(json, null, 2)));
  const entries = Object.entries(json);
  // In a set, such as an image's ports, the names are all that there is.
  const render = () =>
    Array.isArray(json)
      ? list(json, depth)
      : definitions(entries.map(([name, one]) => [name, [value(one, depth + 1)]]));
  return entries.length > OPEN_ENTRIES_MAX ? folded(`${entries.length.toLocaleString()} entries`, render) : render();
}
