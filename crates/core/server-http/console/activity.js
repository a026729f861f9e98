// Who has published, deleted or changed what, and whose downloads were refused.

import { inWords } from "./advice.js";
import { get } from "./api.js";
import { differences } from "./changes.js";
import { empty, failure, form, h, link, path, short, shownName, table, warning, when } from "./dom.js";
import { longNames } from "./formats.js";
import { choice, suggesting, typed } from "./forms.js";
import { placeOf } from "./listing.js";
import { teamsOf } from "./roles.js";
import { scopeName } from "./scopes.js";
import { principalNames, repositoriesOfTeam } from "./suggestions.js";

/** @import { Content, View } from "./dom.js" */
/** @import { ActivityEntry } from "./types/openapi.d.ts" */

const ACTIONS = [["", "all"], ["publish"], ["delete"], ["change"], ["configure"], ["create"], ["attach"], ["refuse"]];

/** Of the differences in one entry. One change can add thousands of blocks. */
const LINES_MAX = 12;

/** @param {View} view */
export async function activity({ session, query }) {
  const names = session.may_observe ? (await teamsOf(session)).map(({ name }) => name) : Object.keys(session.roles);
  const teams = [...(session.may_observe ? [["", "all"]] : []), ...names.map((name) => [name])];
  if (teams.length === 0) return [h("h1", {}, "Activity"), empty("You are in no team, so you see no activity.")];
  const team = query.get("team") ?? teams[0]?.[0] ?? "";
  const people = principalNames(session, (principal) => !principal.startsWith("group/"));
  return [
    h("h1", {}, "Activity"),
    form(
      { role: "search" },
      (values) => location.assign(`#/activity?${values}`),
      choice("Team", { name: "team", value: team }, teams),
      suggesting(
        "Or repository",
        { name: "repository", value: shownName(query.get("repository") ?? ""), placeholder: "npm/shop" },
        repositoriesOfTeam(session, () => (session.may_observe ? undefined : team)),
      ),
      suggesting("Who", { name: "user", value: query.get("user") }, people),
      choice("Action", { name: "action", value: query.get("action") }, ACTIONS),
      h("button", { type: "submit" }, "Filter"),
    ),
    await list(query, team).catch(failure),
  ];
}

/** @param {URLSearchParams} query @param {string} team @returns {Promise<Content>} */
async function list(query, team) {
  const given = typed(query, "repository");
  const place = given ? { repository: (await longNames([given]))[0] } : { team: team || undefined };
  const answer = await get("activity", {
    ...place,
    user: typed(query, "user"),
    action: typed(query, "action"),
    before: query.has("before") ? Number(query.get("before")) : undefined,
  });
  const { entries, next } = answer;
  /** @param {ActivityEntry} one */
  const row = (one) => [when(one.time), who(one), one.action, [subject(one), details(one)]];
  const none = empty(next === null ? "Nothing matches." : "Nothing matches among these 10 000 entries.");
  const earlier = new URLSearchParams({ ...Object.fromEntries(query), before: String(next) });
  return [
    answer.is_behind && warning("The latest changes are still missing."),
    table(["Time", "Who", "Action", "What"], entries.map(row), none),
    next !== null && h("p", {}, link(`activity?${earlier}`, "Earlier entries")),
  ];
}

/** @param {ActivityEntry[]} entries With the action `refuse`. @param {Content} otherwise */
export function refusalTable(entries, otherwise) {
  /** @param {ActivityEntry} one */
  const row = (one) => [when(one.time), who(one), subject(one), h("span", { class: "lines" }, reasonOf(one))];
  return table(["Time", "Who", "What", "Reason"], entries.map(row), otherwise);
}

/** @param {ActivityEntry} entry */
const who = ({ user }) => h("span", { class: "principal" }, path(user));

/** @param {ActivityEntry} entry */
const reasonOf = ({ after }) => inWords(/** @type {{ reason?: string } | undefined} */ (after)?.reason ?? "");

/** @param {ActivityEntry} entry @returns {Content} */
function subject({ resource, repository, package: name, version, file, tag }) {
  if (resource) return path(resourceInWords(resource));
  const item = name ? [name, version].filter(Boolean).join(" ") : (tag ?? file);
  return [
    repository && link(placeOf(repository), path(shownName(repository))),
    " ",
    h("span", { class: "lines", title: file }, item),
    " ",
  ];
}

/** @param {string} resource As `KIND/NAME`. */
function resourceInWords(resource) {
  const [, kind, name] = resource.match(/^([^/]*)\/?(.*)$/) ?? [];
  if (kind === "guard") return `guard of ${scopeName(name)}`;
  if (kind === "repository") return `settings of ${scopeName(name)}`;
  return `${kind.replace(/[-_]/g, " ")} ${name}`;
}

/** @param {ActivityEntry} entry @returns {Content} */
function details(entry) {
  const { action, resource, before, after, file } = entry;
  if (action === "refuse") return h("div", { class: "lines faint" }, reasonOf(entry));
  // Lifting the last block of a guard deletes that guard.
  if (file || (!after && !resource?.startsWith("guard/"))) return null;
  if (typeof after === "string") return [typeof before === "string" && [short(before), " → "], short(after)];
  const all = differences(before, after);
  const lines = all.length > LINES_MAX ? [...all.slice(0, LINES_MAX), `and ${all.length - LINES_MAX} more`] : all;
  return lines.map((line) => h("div", { class: "lines faint" }, line));
}
