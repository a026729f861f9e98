// The page of a guard, with its blocks, its waivers and the downloads that were refused, and the list of all guards.

import { refusalTable } from "./activity.js";
import { sentence } from "./advice.js";
import { get } from "./api.js";
import { blockedName, liftButton, newBlock } from "./blocking.js";
import { demandList, demandsInWords, editButton } from "./demands.js";
import { badge, card, code, empty, form, h, later, link, omitted, path, table, warning, when } from "./dom.js";
import { longNames } from "./formats.js";
import { below, formButton, input, suggesting, titled, typed } from "./forms.js";
import { guardsOf } from "./guards.js";
import { placeOf } from "./listing.js";
import { ownedTeams, roleOf } from "./roles.js";
import {
  REGISTRY,
  canBeGuarded,
  isPattern,
  mayChangeGuard,
  noneIfRefused,
  reachOf,
  scopeName,
  teamOfGuard,
  waysAround,
} from "./scopes.js";
import { visibleRepositories } from "./suggestions.js";
import { newWaiver, removeButton, waivedName } from "./waiving.js";

/** @import { Content, View } from "./dom.js" */
/** @import { Block, GuardResource, Session, Waiver } from "./types/openapi.d.ts" */

/** Of blocks, and of waivers. A guard can have thousands. */
const ROWS_MAX = 100;
const REFUSALS_MAX = 20;

/** @param {View} view */
export async function guard({ rest, query, session }) {
  if (!rest) return list(session);
  const name = await guardName(rest);
  const team = teamOfGuard(name);
  const isOfRepository = !team && !isPattern(name);
  const { format } = reachOf(name);
  const [shown, about, detours, covering, isPossible] = await Promise.all([
    get("guards/{name}", { name }),
    isOfRepository ? get("content/repository", { repository: name }).catch(noneIfRefused) : null,
    waysAround(name),
    isOfRepository ? guardsOf(session, name) : null,
    !format || canBeGuarded(format),
    // Every name has a guard, so only this tells that there is no such team.
    team && get("teams/{name}", { name: team }),
  ]);
  const owner = team ? `teams/${team}` : about && placeOf(name);
  const title = below(link("guard", "Guards"), owner ? link(owner, scopeName(name)) : scopeName(name));
  if (!isPossible) return [h("h1", {}, title), empty(`The files of ${format} have no packages, so no guard applies.`)];

  // Only observers are shown the guard of a repository that they may not configure.
  const mayChange = mayChangeGuard(session, name, about) || (isOfRepository && !session.may_observe);
  const seesActivity = session.may_observe || !about || roleOf(session, about.team ?? "");
  const filter = typed(query, "filter") ?? "";
  const entryCount = (shown.blocks?.length ?? 0) + (shown.waivers?.length ?? 0);
  const affected = new URLSearchParams(team ? { team } : name === REGISTRY ? {} : { repository: name });
  return [
    titled("h1", title, mayChange && editButton(name)),
    card("", demandList(shown)),
    [...new Set([...(shown.warnings ?? []).map(sentence), ...detours])].map(warning),
    covering
      ? h("div", {}, h("p", { class: "faint" }, "A download must pass all guards that cover it:"), covering)
      : h("p", {}, link(`affected?${affected}`, "Show what is affected")),
    (filter || entryCount > ROWS_MAX) && filterForm(name, filter),
    titled("h2", "Blocks", mayChange && newBlock(name)),
    blockTable(shown, filter, mayChange),
    titled("h2", "Waivers", mayChange && newWaiver(name)),
    waiverTable(shown, filter, mayChange),
    seesActivity && [h("h2", {}, "Refused downloads"), later(refusals(name, about?.team, session))],
  ];
}

/** The guard of a cache or a group of images is that of the names below it. @param {string} given */
async function guardName(given) {
  if (teamOfGuard(given) || isPattern(given) || reachOf(given).hasPackages) return given;
  const resource = await get("repository-settings/{name}", { name: given }).catch(noneIfRefused);
  return resource?.upstream || resource?.settings?.includes ? `${given}/**` : given;
}

// === blocks and waivers ===

/** @param {string} name @param {string} filter */
const filterForm = (name, filter) =>
  form(
    { role: "search" },
    (values) => location.assign(`#/guard/${name}?${values}`),
    input("Only blocks and waivers of this package", { name: "filter", type: "search", value: filter }),
    h("button", { type: "submit" }, "Filter"),
  );

/** The newest first. One with a wildcard may be about any package. @template {Block | Waiver} E @param {E[] | undefined} entries @param {string} filter */
function matching(entries = [], filter) {
  /** Formats take several spellings of a name. @param {string} name */
  const letters = (name) => name.toLowerCase().replace(/[-_.]/g, "");
  const named = entries.filter((one) => letters(one.package).includes(letters(filter)));
  const wildcards = entries.filter((one) => isPattern(one.package) && !named.includes(one));
  return [...named.toReversed(), ...wildcards.toReversed()];
}

/** @param {string[]} head @param {Content[][]} rows @param {number} total @param {string} none */
const shortened = (head, rows, total, none) => [
  table(head, rows, empty(none)),
  total > rows.length && omitted(`These are ${rows.length} of ${total.toLocaleString()}. The filter finds the others.`),
];

/** @param {GuardResource} guard @param {string} filter @param {boolean} mayChange */
function blockTable({ name, blocks }, filter, mayChange) {
  /** @param {Block} block */
  const row = (block) => [
    [code(blockedName(block)), block.versions === "*" && h("span", { class: "faint" }, " all versions")],
    block.format,
    h("span", { class: "lines" }, block.reason),
    ...(mayChange ? [liftButton(name, block)] : []),
  ];
  const all = matching(blocks, filter);
  const head = ["Blocked", "Format", "Reason", ...(mayChange ? ["Change"] : [])];
  return shortened(
    head,
    all.slice(0, ROWS_MAX).map(row),
    all.length,
    filter ? "No block matches." : "Nothing is blocked.",
  );
}

/** @param {GuardResource} guard @param {string} filter @param {boolean} mayChange */
function waiverTable({ name, waivers }, filter, mayChange) {
  /** @param {Waiver} waiver */
  const row = (waiver) => [
    code(waivedName(waiver)),
    waiver.format,
    [code(waiver.advisory), waiver.overrides && h("div", { class: "faint" }, "Also against other guards")],
    h("span", { class: "lines" }, waiver.reason),
    [Date.parse(waiver.until) < Date.now() && [badge("ended"), " "], when(waiver.until)],
    ...(mayChange ? [removeButton(name, waiver)] : []),
  ];
  const all = matching(waivers, filter);
  const head = ["Waived for", "Format", "Advisory", "Reason", "Ends", ...(mayChange ? ["Change"] : [])];
  return shortened(
    head,
    all.slice(0, ROWS_MAX).map(row),
    all.length,
    filter ? "No waiver matches." : "Nothing is waived.",
  );
}

// === refused downloads ===

/** @param {string} name @param {string | null | undefined} owner The team of its repository. @param {Session} session */
async function refusals(name, owner, session) {
  const team = teamOfGuard(name) || owner;
  // A refusal through a group is recorded for the group, so the filter for a repository would miss it.
  /** @type {Record<string, string>} */
  const place = team ? { team } : isPattern(name) || session.may_observe ? {} : { repository: name };
  const { entries, next } = await get("activity", { ...place, action: "refuse" });
  /** For a pattern, the text before its first wildcard must do. @param {string | null | undefined} repository */
  const isCovered = (repository) =>
    isPattern(name) ? `${repository}/`.startsWith(name.split("*")[0]) : repository === name;
  const found = entries.filter(
    ({ repository, after }) =>
      teamOfGuard(name) || isCovered(repository) || isCovered(/** @type {{ member?: string }} */ (after)?.member),
  );
  const all = link(`activity?${new URLSearchParams({ ...place, action: "refuse" })}`, "Earlier refusals");
  return [
    refusalTable(found.slice(0, REFUSALS_MAX), empty("No download was refused lately.")),
    (next !== null || found.length > REFUSALS_MAX) && h("p", {}, all),
  ];
}

// === all guards ===

/** It also has the guards of the registry and of the user's teams while they are empty. @param {Session} session */
async function list(session) {
  const { guards = [] } = await get("guards");
  const own = [...(session.may_observe ? [REGISTRY] : []), ...ownedTeams(session).map((team) => `team:${team}`)];
  const byName = new Map([...own.map((name) => ({ name })), ...guards].map((one) => [one.name, one]));
  /** @param {GuardResource} one */
  const row = (one) => [
    link(`guard/${one.name}`, path(scopeName(one.name))),
    demandsInWords(one) || h("span", { class: "faint" }, "nothing by itself"),
  ];
  return [
    titled("h1", "Guards", session.may_configure && chooser(session)),
    h("p", { class: "faint" }, "A guard refuses downloads: of malware, of vulnerable versions, and of what you block."),
    table(["Guard of", "What it does"], [...byName.values()].map(row), empty("There is no guard that you may see.")),
  ];
}

/** @param {Session} session */
function chooser(session) {
  const label = session.may_administer ? "Repository or pattern" : "Repository";
  const hint = session.may_administer && "Such as npm/public, npm/** or prod/**. A team's page leads to its guard.";
  const field = () => suggesting(label, { name: "name", required: "" }, visibleRepositories(session), hint);
  return formButton("New guard", "Continue", field, async (values) => {
    const [given] = await longNames([typed(values, "name") ?? ""]);
    const name = await guardName(given);
    // A refusal belongs into the dialog.
    await get("guards/{name}", { name });
    return `guard/${name}`;
  });
}
