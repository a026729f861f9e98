// The top of the pages in a repository: where the user is, what kind of repository it is, and the buttons.

import { card, faint, h, link, nodes, path, shownName } from "./dom.js";
import { placeOf } from "./listing.js";

/** @import { Content } from "./dom.js" */
/** @import { Query } from "./listing.js" */
/** @import { Repository } from "./types/plugins.d.ts" */

const UNFINISHED =
  "This snapshot is not finished, and may lack files. If it was interrupted, take it again under the same name.";

/** @param {Repository} about @param {Query} query @param {Content} buttons */
export function heading(about, query, buttons) {
  const traits = [
    about.label,
    about.source,
    about.team && `team ${about.team}`,
    about.is_public ? "public" : "private",
  ];
  return [
    h("h1", {}, levels(about.repository, query)),
    besideButtons(
      traits.map((text) => text && h("span", { class: "badge" }, text)),
      buttons,
    ),
    about.is_unfinished && card("warn", UNFINISHED),
  ];
}

/** @param {Content} content @param {Content} buttons */
export const besideButtons = (content, buttons) =>
  h("div", { class: "about" }, content, nodes(buttons).length > 0 && h("div", { class: "row actions" }, buttons));

/** Each level but the last is a link. @param {string} repository @param {Query} query */
function levels(repository, query) {
  const directories = query.directory?.split("/").filter(Boolean) ?? [];
  /** @type {[string, Query][]} */
  const all = [[shownName(repository), {}]];
  for (const [depth, name] of directories.entries())
    all.push([name, { view: "files", directory: directories.slice(0, depth + 1).join("/") }]);
  if (query.package) all.push([query.package, { package: query.package }]);
  if (query.version) all.push([query.version, {}]);
  if (["attachments", "untagged"].includes(query.view)) all.push([query.view, {}]);
  return all.map(([text, place], depth) => {
    const shown = h("bdi", {}, path(text));
    return depth + 1 < all.length ? [link(placeOf(repository, place), shown), faint(" › ")] : shown;
  });
}
