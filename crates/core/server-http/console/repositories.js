// The first page: the search, and the repositories that the user may pull.

import { get } from "./api.js";
import { commands } from "./commands.js";
import { empty, h, link, path, shownName, size, table, when } from "./dom.js";
import { titled } from "./forms.js";
import { listing, pager, placeOf } from "./listing.js";
import { repository } from "./repository.js";
import { mayConfigureAny } from "./roles.js";
import { results } from "./search.js";
import { newRepository } from "./settings.js";

/** @import { Content, Json, View } from "./dom.js" */

/** @param {View} view */
export async function repositories(view) {
  if (view.rest) return repository(view);
  const render = (/** @type {Record<string, string>} */ { search, ...query }) => (search ? results(search) : list(view.session, query));
  const [first, mayConfigure] = await Promise.all([render(Object.fromEntries(view.query)), mayConfigureAny(view.session).catch(() => false)]);
  const label = "Search repositories, packages, files, tags and digests";
  const title = titled("h1", "Repositories", mayConfigure && [link("settings", "Caches and groups"), newRepository()]);
  return [title, listing(view, { label, key: "search", orders: ["newest", "oldest", "name", "largest"], first }, render)];
}

/** @param {Json} session @param {Record<string, string>} query @returns {Promise<Content>} */
async function list(session, query) {
  const page = await get(`content/repositories?${new URLSearchParams(query)}`);
  /** @param {Json} one */
  const row = (one) => [
    link(placeOf(one.repository), path(one.plugin ? shownName(one.repository) : one.repository)),
    h("a", { class: "quiet", href: `#/${placeOf("", { filter: one.label })}` }, one.label), size(one.bytes), when(one.pushed),
  ];
  return [
    query.filter && h("p", { class: "faint" }, `Only those that match “${query.filter}”. `, link("repositories", "Show all")),
    table(["Repository", "Format", "Size", "Last change"], page.repositories.map(row), !page.is_partial && (query.filter || query.offset ? empty("No repository matches.") : none(session))),
    pager("", query, page),
  ];
}

/** @param {Json} session */
function none(session) {
  if (session.principal === "anonymous" && !session.may_administer) return empty("No repository is public yet. ", link("login", "Log in"), " to see yours.");
  return [empty("There is no repository yet that you may pull. A push creates one."), commands(session, { repository: "team/app", rights: ["create"] }, {})];
}
