// The first page: the search, and the repositories that the user may pull.

import { withoutImages } from "./about.js";
import { get } from "./api.js";
import { commands } from "./commands.js";
import { card, code, empty, h, link, path, shownName, size, table, when } from "./dom.js";
import { titled } from "./forms.js";
import { listing, pager, paging, placeOf, selector } from "./listing.js";
import { repository } from "./repository.js";
import { results } from "./search.js";
import { newRepository } from "./settings.js";

/** @import { Content, View } from "./dom.js" */
/** @import { Query } from "./listing.js" */
/** @import { ContentRepositories, Formats, RepositorySummary, Session } from "./types/openapi.d.ts" */

/** The core's words for where a repository's content comes from. */
const SOURCES = ["own", "cache", "mirror", "group", "snapshot"];

/** @param {View} view @returns {Promise<Content>} */
export async function repositories(view) {
  if (view.rest) return repository(view);
  const { session } = view;
  const justDeleted = view.query.get("deleted");
  view.query.delete("deleted");
  // The notice is shown once, since an undo makes it untrue.
  if (justDeleted) history.replaceState(null, "", "#/repositories");
  const query = Object.fromEntries(view.query);
  const [found, page, formats] = await Promise.all([
    query.search && results(query.search),
    query.search ? null : read(query),
    get("content/formats"),
  ]);
  /** @param {Query} chosen */
  const render = async (chosen) =>
    chosen.search ? results(chosen.search) : list(session, formats, chosen, await read(chosen));
  const first = page ? await list(session, formats, query, page) : found;
  const buttons = session.may_configure && [
    link("deleted", "Recently deleted"),
    link("settings", "Caches and groups"),
    newRepository(),
  ];
  return [
    titled("h1", "Repositories", buttons),
    justDeleted &&
      card("good", code(shownName(justDeleted)), " is deleted. ", link(`deleted/${justDeleted}`, "Bring it back")),
    listing(
      view,
      {
        label: "Search names, descriptions, tags and digests",
        key: "search",
        orders: ["newest", "oldest", "name", "largest"],
        selectors: selectors(view, formats, page),
        first,
      },
      render,
    ),
  ];
}

/** @param {Query} query */
const read = (query) =>
  get("content/repositories", { ...paging(query), source: query.source, team: query.team, prefixes: true });

/** @param {View} view @param {Formats} formats @param {ContentRepositories | null} page */
function selectors(view, { formats }, page) {
  const { session, query } = view;
  /** A link may have chosen a value that is not among the usual ones.
   * @param {string} label @param {string} name @param {(string | null)[]} values */
  const choice = (label, name, values) => {
    const all = new Set([...values, query.get(name)].flatMap((value) => value || []));
    return selector(view, label, name, [["", "All"], ...[...all].map((value) => [value, value])]);
  };
  const labels = formats.filter((one) => one.has_content).map(({ label }) => label);
  const teams = [...Object.keys(session.roles), ...(page?.repositories ?? []).map(({ team }) => team)];
  const seesAll = session.may_administer || session.may_observe;
  const hasTeams = seesAll || teams.some(Boolean) || query.has("team");
  const ofTeams = hasTeams && choice("Team", "team", teams.toSorted());
  if (ofTeams && seesAll) addAllTeams(ofTeams);
  return [choice("Format", "filter", ["OCI", ...labels]), choice("Kind", "source", SOURCES), ofTeams];
}

/** Operators see teams in which they have no role. The page does not wait for those. @param {HTMLElement} label */
async function addAllTeams(label) {
  const select = label.querySelector("select");
  const answer = await get("teams").catch(() => null);
  if (!select || !answer) return;
  const chosen = select.value;
  const names = new Set([...(answer.teams ?? []).map(({ name }) => name), chosen].filter(Boolean));
  select.replaceChildren(select.options[0], ...[...names].map((name) => h("option", { value: name }, name)));
  select.value = chosen;
}

/**
 * @param {Session} session
 * @param {Formats} formats
 * @param {Query} query
 * @param {ContentRepositories} page
 * @returns {Promise<Content>}
 */
async function list(session, formats, query, page) {
  const hasTeams = page.repositories.some(({ team }) => team);
  /** @param {string} name @param {string | null} value */
  const narrowing = (name, value) =>
    value && h("a", { class: "quiet", href: `#/${placeOf("", { ...query, offset: null, [name]: value })}` }, value);
  /** @param {RepositorySummary} one */
  const row = (one) => [
    link(placeOf(one.repository), path(one.plugin ? shownName(one.repository) : one.repository)),
    narrowing("filter", one.label),
    narrowing("source", one.source),
    ...(hasTeams ? [narrowing("team", one.team)] : []),
    // A prefix stores nothing, and a group hardly more than its settings.
    one.pushed && one.source !== "group" && size(one.bytes),
    when(one.pushed),
  ];
  const isNarrowed = query.filter || query.source || query.team || query.offset;
  let otherwise;
  if (page.repositories.length === 0 && !page.is_partial)
    otherwise = isNarrowed
      ? empty("No repository matches. ", link("repositories", "Show all"))
      : await none(session, formats);
  const head = ["Repository", "Format", "Kind", ...(hasTeams ? ["Team"] : []), "Size", "Last change"];
  return [table(head, page.repositories.map(row), otherwise), pager("", query, page)];
}

/** @param {Session} session @param {Formats} formats */
async function none(session, { may_create: mayCreate }) {
  if (session.principal === "anonymous" && !session.may_administer)
    return empty("No repository is public yet. ", link("login", "Log in"), " to see yours.");
  if (!mayCreate) return empty("There is no repository yet that you may pull.");
  const example = withoutImages(`${Object.keys(session.roles)[0] ?? "team"}/app`, { rights: ["create"] });
  return [
    empty("There is no repository yet that you may pull. A push creates one."),
    await commands(session, example, {}),
  ];
}
