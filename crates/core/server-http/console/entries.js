// The tables of tags, packages, versions and files.

import { badge, day, h, link, path, short, size, table, when } from "./dom.js";
import { marksOnceKnown } from "./guards.js";
import { placeOf } from "./listing.js";

/** @import { Content, Json } from "./dom.js" */

const PLATFORMS_MAX = 3;
const REASON_CHARS_MAX = 200;
/** By artifact type. A bundle of Sigstore may have either of two. @type {[RegExp, string][]} */
const ATTACHMENTS = [
  [/sigstore\.bundle/, "Sigstore bundle"], [/\.sig\.|signature/, "signature"], [/sbom|spdx|cyclonedx|syft/, "SBOM"],
  [/\.att\.|in-toto|attestation/, "attestation"], [/report|sarif|vuln/, "report"],
];

/** @param {Json} entry A tag or a file. */
export const artifactQuery = ({ kind, stored, tag, name }) => new URLSearchParams({ stored, tag, ...(kind === "file" && { name }) });

/** Nothing if there are none. @param {string} repository @param {Record<string, string>} query @param {Json[]} all
 * @param {Map<Json, Content>} [boxes] With which tags are selected. */
export function entries(repository, query, all, boxes) {
  /** @param {Json} one @param {Record<string, string>} place */
  const open = (one, place) => link(placeOf(repository, place), path(one.name));
  /** @param {Json} one */
  const file = (one) => {
    const name = one.name.match(/[^/]*\/?$/)[0];
    return link(one.kind === "file" ? `artifact?${artifactQuery(one)}` : placeOf(repository, { view: "files", directory: one.name }), name);
  };
  /** @type {Record<string, Record<string, (one: Json) => Content>>} */
  const byKind = {
    tag: {
      Tag: (one) => h("div", { class: "tag" }, boxes?.get(one), link(`artifact?${artifactQuery(one)}`, one.name)),
      Digest: (one) => [short(one.digest), h("div", {}, platforms(one))], "Signature, reports": attachments,
    },
    manifest: {
      Digest: ({ stored, digest }) => link(`artifact?${new URLSearchParams({ stored, digest })}`, short(digest)),
      Platforms: platforms, "Signature, reports": attachments,
    },
    package: {
      Package: (one) => open(one, { package: one.name }),
      "Highest version": (one) => link(placeOf(repository, { package: one.name, version: one.version }), one.version),
      Versions: (one) => one.count,
    },
    version: {
      Version: (one) => [open(one, { package: query.package, version: one.name }), marks(one), one.affected && marksOnceKnown(one.affected)],
      From: (one) => one.is_fetched && "upstream",
    },
    directory: { Name: file, Files: (one) => one.count && atLeast(one, one.count.toLocaleString()) },
    file: { File: file, Directory: (one) => query.version && one.name.includes("/") && h("span", { class: "name faint" }, path(one.name.replace(/[^/]*$/, ""))) },
  };
  /** @type {Record<string, (one: Json) => Content>} */
  const columns = {
    ...byKind[all[0]?.kind],
    Size: (one) => atLeast(one, size(one.bytes)),
    ...times(all),
  };
  const used = Object.entries(columns).filter(([, cell]) => all.some(cell));
  return table(used.map(([title]) => title), all.map((one) => used.map(([, cell]) => cell(one))));
}

/** @param {Json[]} all @returns {Record<string, (one: Json) => Content>} */
function times(all) {
  if (["tag", "manifest"].includes(all[0]?.kind)) {
    return { Pushed: (one) => [when(one.pushed), h("div", { class: "faint name" }, one.pusher)], "Last pull": (one) => day(one.last_download) ?? "never" };
  }
  if (all.some((one) => one.published)) return { Published: (one) => day(one.published ?? one.pushed) };
  // A yank or a deprecation stores a file again.
  return { Changed: (one) => [(one.kind === "version" ? day : when)(one.pushed), one.is_partial && one.kind === "directory" && " or later"] };
}

/** @param {Json} version */
const marks = ({ tags = [], mark }) => [
  tags.map((/** @type {string} */ tag) => [" ", h("span", { class: "badge good" }, tag)]),
  mark && [" ", badge(mark.word), h("div", { class: "faint name" }, mark.reason.slice(0, REASON_CHARS_MAX))],
];

/** @param {Json} entry @param {string} amount */
const atLeast = (entry, amount) => (entry.is_partial ? `at least ${amount}` : amount);

/** @param {Json} tag */
function platforms({ platforms: all }) {
  const more = all.length - PLATFORMS_MAX;
  const names = all.slice(0, PLATFORMS_MAX).map((/** @type {string} */ name) => name.replace(/^linux\//, ""));
  return all.length > 0 && h("small", { class: "platforms", title: all.join(", ") }, names.join(", "), more > 0 && ` and ${more} more`);
}

/** @param {Json} tag */
function attachments({ attachments: types }) {
  const kinds = new Set(types.map((/** @type {string} */ type) => ATTACHMENTS.find(([pattern]) => pattern.test(type))?.[1] ?? "other"));
  const isSigned = kinds.has("signature") || kinds.has("Sigstore bundle");
  return [!isSigned && h("span", { class: "faint" }, "unsigned "), [...kinds].map((kind) => [h("span", { class: "badge" }, kind), " "])];
}
