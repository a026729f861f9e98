// The page of a name that stores nothing itself: a cache or a group of images, a name before its first push, or a
// repository that was deleted.

import { resourceOf, withoutImages } from "./about.js";
import { Refusal, get } from "./api.js";
import { commands } from "./commands.js";
import { deletions } from "./deleted.js";
import { code, empty, h, link, path, section, shownName, size, table, when } from "./dom.js";
import { besideButtons } from "./heading.js";
import { listing, pager, paging, placeOf } from "./listing.js";
import { overview } from "./overview.js";
import { syncState } from "./sync.js";

/** @import { Content, View } from "./dom.js" */
/** @import { Query } from "./listing.js" */
/** @import { RepositorySummary } from "./types/openapi.d.ts" */
/** @import { Repository } from "./types/plugins.d.ts" */

/** Null if nothing is known of the name. @param {View} view @returns {Promise<Content>} */
export async function withoutContent(view) {
  const { rest: name, session } = view;
  const title = h("h1", {}, path(shownName(name)));
  if (name.startsWith("artifacts/")) return onlyDeleted(title, await lostBy(view));
  const [resource, listed, lost] = await Promise.all([resourceOf(session, name), rowOf(view), lostBy(view)]);
  // Whole settings are shown only to observers, and to those who may change them.
  const mayConfigure =
    session.may_administer || Boolean(resource?.source && !resource.upstream && !session.may_observe);
  const about = withoutImages(name, {
    may_configure: mayConfigure,
    rights: mayConfigure ? ["create", "delete"] : [],
    source: listed?.source ?? (resource?.upstream ? "cache" : null),
    team: listed?.team ?? null,
  });
  if (about.source === "cache" || about.source === "group") return [title, await prefixPage(view, about)];
  // A cache whose first pull has failed knows why.
  const state = await syncState(about);
  if (state) return [title, state, empty("The cache has stored nothing of this repository."), lost];
  if (!resource) return onlyDeleted(title, lost);
  const [usage, facts] = await Promise.all([commands(session, about, {}), overview(session, about)]);
  return [title, empty("This name has no images yet. It is listed after the first push."), lost, usage, facts];
}

/** Those who may pull through a cache or a group have no right to its own name.
 * @param {View} view @param {unknown} error The answer for that name. */
export async function isListedPrefix(view, error) {
  if (!(error instanceof Refusal && error.status === 403) || view.rest.startsWith("artifacts/")) return false;
  return ["cache", "group"].includes((await rowOf(view))?.source ?? "");
}

/** @param {Content} title @param {Content} lost */
const onlyDeleted = (title, lost) => lost && [title, empty("This repository was deleted, or has nothing left."), lost];

/** Its deletions, if the user may undo them. @param {View} view */
async function lostBy({ rest: repository, session }) {
  if (session.principal === "anonymous" && !session.may_administer) return null;
  const answer = await get("deletions", { repository }).catch(() => null);
  return answer?.deleted.length ? section("Recently deleted", deletions(repository, answer)) : null;
}

/** Only the list of repositories knows prefixes. @param {View} view */
async function rowOf({ rest: name, session }) {
  if (!session.may_browse) return undefined;
  const page = await get("content/repositories", {
    prefixes: true,
    filter: name,
    sort: "name",
    after: name.slice(0, -1),
  });
  return page.repositories.find(({ repository }) => repository === name);
}

/** @param {View} view @param {Repository} about */
async function prefixPage(view, about) {
  const render = (/** @type {Query} */ query) => images(about, query);
  const [first, facts] = await Promise.all([
    view.session.may_browse && render(Object.fromEntries(view.query)),
    overview(view.session, about, undefined, `${about.repository}/**`),
  ]);
  const traits = [about.label, about.source, about.team && `team ${about.team}`];
  return [
    besideButtons(
      traits.map((text) => text && h("span", { class: "badge" }, text)),
      null,
    ),
    h("p", {}, `This is a ${about.source} of images: pull `, code(`${location.host}/${about.repository}/IMAGE`), "."),
    first &&
      listing(
        view,
        { label: "Filter by name", key: "filter", orders: ["newest", "oldest", "name", "largest"], first },
        render,
      ),
    facts,
  ];
}

/** What a group serves, or what a cache has stored. @param {Repository} about @param {Query} query */
async function images({ repository: prefix, source }, query) {
  const isGroup = source === "group";
  const selected = isGroup ? { group: prefix } : { source: "cache", filter: `${prefix}/ ${query.filter ?? ""}` };
  const page = await get("content/repositories", { ...paging(query), ...selected });
  /** @param {RepositorySummary} one */
  const row = (one) => [
    link(placeOf(one.repository, { through: isGroup ? prefix : null }), path(one.name_in_group ?? one.repository)),
    ...(isGroup ? [path(one.repository)] : []),
    size(one.bytes),
    when(one.pushed),
  ];
  // A filter also matches in the middle of a name.
  const rows = page.repositories.filter((one) => isGroup || one.repository.startsWith(`${prefix}/`)).map(row);
  const none = query.filter ? "No name matches the filter." : "No image that you may pull is stored yet.";
  return [
    table(["Image", ...(isGroup ? ["Stored as"] : []), "Size", "Last change"], rows, !page.is_partial && empty(none)),
    pager(prefix, query, page),
  ];
}
