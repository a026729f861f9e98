// The matches of a search, in one table for each kind. The kind with the best match comes first.

import { get } from "./api.js";
import { card, empty, failure, h, link, nodes, path, short, shownName, size, table } from "./dom.js";

/** @import { Content, Json } from "./dom.js" */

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

/** @param {Json} query */
const search = (query) => get(`search?${new URLSearchParams(query)}`);

const incomplete = () => card("warn", "The core could not search all names, so matches may be missing. Search again shortly.");

/** @param {string} words @returns {Promise<Content>} */
export async function results(words) {
  if (/^[\s:@=/]*$/.test(words)) return empty("Type a part of a name, or the beginning of a digest.");
  const found = await search({ words, limit: LIMIT });
  const kinds = [...new Set([...found.matches.map((/** @type {Json} */ match) => match.kind), ...found.cut])];
  return [
    found.is_incomplete && incomplete(),
    kinds.length === 0 && !found.is_incomplete && empty("Nothing that you may pull matches these words."),
    kinds.map((kind) => section(words, kind, found)),
  ];
}

/** @param {string} words @param {string} kind @param {Json} first */
function section(words, kind, first) {
  const [title, ...columns] = KINDS[kind] ?? [kind, "Repository"];
  const head = ["Name", ...columns, "Format"];
  /** @param {Json} found */
  const list = (found) => {
    /** @type {Json[]} */
    const matches = found.matches;
    return table(head, matches.filter((match) => match.kind === kind).map(cells).map((row) => head.map((column) => row[column])));
  };
  const click = async () => {
    try {
      const all = await search({ words, kind, limit: LIMIT_MAX });
      const rest = all.cut.length > 0 && empty("There are still more. Add a word, such as the repository's name.");
      body.replaceChildren(...nodes([list(all), rest, all.is_incomplete && incomplete()]));
      body.querySelectorAll("tbody tr")[LIMIT]?.querySelector("a")?.focus();
    } catch (error) {
      body.querySelector("[role=alert]")?.remove();
      body.append(failure(error));
    }
  };
  const more = first.cut.includes(kind) && h("p", {}, h("button", { type: "button", click }, `More ${title?.toLowerCase()}`));
  /** @type {HTMLElement} */
  const body = h("div", {}, list(first), more);
  return h("section", { class: "matches" }, h("h2", {}, title), body);
}

/** @param {Json} match @returns {Record<string, Content>} */
function cells({ kind, name, version, repository, label, stored, tag, digest, bytes }) {
  const home = `repositories/${repository}`;
  const toRepository = link(home, path(shownName(repository)));
  /** @param {string} page @param {Json} query @param {Content} text */
  const to = (page, query, text) => link(`${page}?${new URLSearchParams(query)}`, text);
  /** @type {Record<string, () => Content>} */
  const names = {
    repository: () => toRepository,
    package: () => to(home, { package: name }, path(name)),
    version: () => to(home, { package: name, version }, path(`${name} ${version}`)),
    tag: () => to("artifact", { stored, tag }, name),
    file: () => to("artifact", { stored, tag, name }, path(name)),
    manifest: () => to("artifact", { stored, digest }, short(digest)),
  };
  return { Name: names[kind]?.() ?? name, Repository: toRepository, Digest: short(digest), Size: bytes !== null && size(bytes), Format: label };
}
