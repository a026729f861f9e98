// The list that a repository's page, a directory or a package shows: its table, filter, pages and marks.

import { empty, h, link, omitted } from "./dom.js";
import { entries } from "./entries.js";
import { marksOnceKnown } from "./guards.js";
import { counted, listing, pager, placeOf } from "./listing.js";
import { selection } from "./selection.js";

/** @import { Content, View } from "./dom.js" */
/** @import { Extras, Page } from "./entries.js" */
/** @import { Order, Query } from "./listing.js" */
/** @import { AffectedVersion } from "./types/openapi.d.ts" */
/** @import { Repository } from "./types/plugins.d.ts" */
/** @import { Deadline } from "./waiting.js" */

/** @typedef {(query: Query) => Promise<Page>} Read */
/** @typedef {Extras & { mayPromote?: boolean }} Options */

/** The page that the URL names. If all on it has been deleted, the query is changed to the first page.
 * @param {View} view @param {Query} query @param {Read} read */
export async function firstPage(view, query, read) {
  const page = await read(query);
  if (!query.offset || page.entries.length > 0 || page.total === 0) return page;
  delete query.offset;
  view.query.delete("offset");
  return read(query);
}

/**
 * Marks that are late get their room in advance.
 * @param {Deadline} deadline
 * @param {Promise<Map<string, AffectedVersion>>} affected
 * @returns {Promise<(key: string) => Content>}
 */
export async function marksFrom(deadline, affected) {
  const isKnown = await deadline.isMetBy(affected);
  return (key) => {
    const one = affected.then(
      (all) => all.get(key),
      () => undefined,
    );
    return h("span", { class: !isKnown && "reserved" }, marksOnceKnown(one));
  };
}

/**
 * One page without the controls.
 * @param {Repository} about
 * @param {Query} query
 * @param {Page} page
 * @param {Options} options
 */
export function shownPage(about, query, page, options) {
  const selected = query.view === "tags" ? selection(about, page.entries, options.mayPromote ?? false) : null;
  return [
    selected?.controls,
    entries(about, query, page.entries, { ...options, boxes: selected?.boxes }) ??
      (!page.is_partial && empty(whyEmpty(about, query))),
    pager(about.repository, query, page),
    otherViews(about, query, page),
  ];
}

/** The list with its controls. @param {View} view @param {Repository} about
 * @param {Options & { query: Query, page: Page, read: Read, orders: Order[] }} options */
export function contents(view, about, { query, page, read, orders, ...options }) {
  const first = shownPage(about, query, page, options);
  if (page.total === 0 && !query.filter) return first;
  return listing(view, { label: "Filter by name", key: "filter", orders, first }, async (changed) => {
    const chosen = { view: query.view, ...changed };
    return shownPage(about, chosen, await read(chosen), options);
  });
}

/** @param {Repository} about @param {Query} query */
function whyEmpty({ source }, query) {
  if (query.filter) return "No name matches the filter.";
  if (query.package || query.directory) return "Nothing is stored here.";
  if (source === "group" && query.view === "packages") return "No member that you may read has a package yet.";
  if (source === "cache") return "Nothing is stored here. What clients fetch from the upstream will be listed.";
  return "Nothing is stored here.";
}

/** Links to what this view leaves out. @param {Repository} about @param {Query} query @param {Page} page */
function otherViews(about, query, { others }) {
  /** @param {string} view @param {string} text */
  const to = (view, text) => link(placeOf(about.repository, { view }), text);
  if (query.view === "tags") {
    const attached = others > 0 && [
      ", and ",
      to("attachments", counted(others, "tag")),
      " of signatures and other attachments",
    ];
    return omitted("See also ", to("untagged", "images without a tag"), attached, ".");
  }
  if (query.view === "packages" && others > 0)
    return omitted(`Not listed: ${counted(others, "file")} without a version. `, to("files", "Show all files"));
  if (query.view === "files" && !about.presentation)
    return omitted("No plugin describes this repository. Its ", to("tags", "tags"), " may have more than files.");
  return null;
}
