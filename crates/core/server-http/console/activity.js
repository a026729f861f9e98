// Who has published, deleted or changed what.

import { get } from "./api.js";
import { card, empty, failure, form, h, link, path, short, shownName, table, when } from "./dom.js";
import { longNames } from "./formats.js";
import { choice, input, typed } from "./forms.js";
import { placeOf } from "./listing.js";
import { teamsOf } from "./roles.js";

/** @import { Content, Json, View } from "./dom.js" */

const ACTIONS = [["", "all"], ["publish"], ["delete"], ["change"], ["configure"], ["create"], ["attach"], ["refuse"]];
const VALUE_CHARS_MAX = 200;

/** The values that are set, by names such as `upstream.url`. @param {any} value @param {string[]} keys @returns {[string, string][]} */
function flattened(value, keys = []) {
  if (!value || value.length === 0) return [];
  if (typeof value === "object" && !Array.isArray(value)) return Object.entries(value).flatMap(([key, inner]) => flattened(inner, [...keys, key]));
  return [[keys.join("."), [value].flat().map((one) => (typeof one === "object" ? JSON.stringify(one) : one)).join(", ")]];
}

/** @param {Json} entry @returns {Content} */
function difference({ action, before, after, file }) {
  if (action === "refuse") return h("div", { class: "lines faint" }, after?.reason);
  if (!after || file) return null;
  if (typeof after === "string") return [typeof before === "string" && [short(before), " → "], short(after)];
  const [old, now] = [before, after].map((side) => new Map(flattened(side)));
  const changed = [...new Set([...old.keys(), ...now.keys()])].filter((key) => key && key !== "name" && old.get(key) !== now.get(key));
  const cut = (text = "none") => (text.length > VALUE_CHARS_MAX ? `${text.slice(0, VALUE_CHARS_MAX)}…` : text);
  return changed.map((key) => h("div", { class: "lines faint" }, `${key}: `, old.has(key) && `${cut(old.get(key))} → `, cut(now.get(key))));
}

/** @param {Json} entry */
function subject({ resource, repository, package: name, version, file, tag }) {
  if (resource) return path(resource.replace(/\/(artifacts\/)?/, " "));
  const item = name && version ? `${name} ${version}` : (tag ?? file);
  return [link(placeOf(repository), path(shownName(repository))), " ", h("span", { class: "lines", title: file }, item), " "];
}

/** @param {URLSearchParams} query @param {string} team @returns {Promise<Content>} */
async function list(query, team) {
  const asked = new URLSearchParams([...query].filter(([key]) => ["user", "action", "before"].includes(key)));
  const repository = typed(query, "repository");
  if (repository) asked.set("repository", (await longNames([repository]))[0]);
  else if (team) asked.set("team", team);
  const { entries, next, is_behind: isBehind } = await get(`activity?${asked}`);
  const row = (/** @type {Json} */ one) => [when(one.time), path(one.user), one.action, [subject(one), difference(one)]];
  return [
    isBehind && card("warn", "The latest changes are still missing."),
    table(["Time", "Who", "Action", "What"], entries.map(row), empty(next === null ? "Nothing matches." : "Nothing matches among these 10 000 entries.")),
    next !== null && h("p", {}, link(`activity?${new URLSearchParams({ ...Object.fromEntries(query), before: next })}`, "Earlier entries")),
  ];
}

/** @param {View} view */
export async function activity({ session, query }) {
  const teams = [...(session.may_observe ? [["", "all"]] : []), ...(await teamsOf(session)).map(({ name }) => [name])];
  const team = query.get("team") ?? teams[0]?.[0] ?? "";
  return [
    h("h1", {}, "Activity"),
    form({ role: "search" }, (values) => location.assign(`#/activity?${values}`),
      choice("Team", { name: "team", value: team }, teams),
      input("Or repository", { name: "repository", value: query.get("repository"), placeholder: "npm/shop" }),
      input("Who", { name: "user", value: query.get("user") }),
      choice("Action", { name: "action", value: query.get("action") }, ACTIONS),
      h("button", { type: "submit" }, "Filter")),
    await list(query, team).catch(failure),
  ];
}
