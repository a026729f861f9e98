// The matches of a search, in one table for each kind. The kind with the best match comes first.

import { get } from "./api.js";
import { card, empty, failure, form, h, link, nodes, path, short, shownName, size, table } from "./dom.js";
import { withQuery } from "./listing.js";

/** @import { Content } from "./dom.js" */
/** @import { SearchMatch, SearchResults } from "./types/openapi.d.ts" */

const LIMIT = 10;
const LIMIT_MAX = 500;

/** The title of each kind, and its columns between the name and the format. @type {Record<string, string[]>} */
const KINDS = {
  repository: ["Repositories"],
  package: ["Packages", "Repository"],
  version: ["Versions", "Repository"],
  tag: ["Tags", "Repository", "Digest"],
  file: ["Files", "Repository", "Size"],
  manifest: ["Manifests without a tag", "Repository"],
};

const incomplete = () =>
  card("warn", "The core could not search all names, so matches may be missing. Search again shortly.");

/** The field that every page has. It leads to the first page, which shows the matches. */
export function searchField() {
  const field = h("input", {
    name: "search",
    type: "search",
    placeholder: "Search",
    "aria-label": "Search the registry",
    required: "",
    autocomplete: "off",
    autocapitalize: "none",
  });
  /** @param {URLSearchParams} values */
  const search = (values) => {
    field.value = "";
    location.assign(`#/repositories?${values}`);
  };
  return form({ role: "search", "aria-label": "The registry" }, search, field);
}

/** @param {string} words @returns {Promise<Content>} */
export async function results(words) {
  if (/^[\s:@=/]*$/.test(words)) return empty("Type a part of a name or a description, or the beginning of a digest.");
  const found = await get("search", { words, limit: LIMIT });
  const kinds = [...new Set([...found.matches.map((match) => match.kind), ...found.cut])];
  return [
    found.is_incomplete && incomplete(),
    kinds.length === 0 && !found.is_incomplete && empty("Nothing that you may pull matches these words."),
    kinds.map((kind) => section(words, kind, found)),
  ];
}

/** @param {string} words @param {string} kind @param {SearchResults} first */
function section(words, kind, first) {
  const [title, ...columns] = KINDS[kind] ?? [kind, "Repository"];
  const head = ["Name", ...columns, "Format"];
  /** @param {SearchResults} found */
  const list = (found) => {
    return table(
      head,
      found.matches
        .filter((match) => match.kind === kind)
        .map(cells)
        .map((row) => head.map((column) => row[column])),
    );
  };
  const click = async () => {
    try {
      const all = await get("search", { words, kind, limit: LIMIT_MAX });
      const rest = all.cut.length > 0 && empty("There are still more. Add a word, such as the repository's name.");
      body.replaceChildren(...nodes([list(all), rest, all.is_incomplete && incomplete()]));
      body.querySelectorAll("tbody tr")[LIMIT]?.querySelector("a")?.focus();
    } catch (error) {
      body.querySelector("[role=alert]")?.remove();
      body.append(failure(error));
    }
  };
  const more =
    first.cut.includes(kind) && h("p", {}, h("button", { type: "button", click }, `More ${title?.toLowerCase()}`));
  /** @type {HTMLElement} */
  const body = h("div", {}, list(first), more);
  return h("section", { class: "matches" }, h("h2", {}, title), body);
}

/** @param {SearchMatch} match @returns {Record<string, Content>} */
function cells({ kind, name, version, repository, label, stored, tag, digest, bytes, description }) {
  const home = `repositories/${repository}`;
  const toRepository = link(home, path(shownName(repository)));
  /** @param {string} page @param {Record<string, string | null>} query @param {Content} text */
  const to = (page, query, text) => link(withQuery(page, query), text);
  /** @type {Record<string, () => Content>} */
  const names = {
    repository: () => toRepository,
    package: () => to(home, { package: name }, path(name)),
    version: () => to(home, { package: name, version }, path(`${name} ${version}`)),
    tag: () => to("artifact", { stored, tag }, name),
    file: () => to("artifact", { stored, tag, name }, path(name)),
    manifest: () => to("artifact", { stored, digest }, short(digest)),
  };
  return {
    Name: [names[kind]?.() ?? name, description && h("div", { class: "faint name" }, description)],
    Repository: toRepository,
    Digest: short(digest),
    Size: bytes !== null && size(bytes),
    Format: label,
  };
}
