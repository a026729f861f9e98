// Reads the tags, packages, versions and files of a repository, and shows them as a table.

import { get } from "./api.js";
import { badge, faint, h, link, path, short, shownName, size, table, when } from "./dom.js";
import { entryDownload } from "./download.js";
import { paging, placeOf, withQuery } from "./listing.js";

/** @import { Content } from "./dom.js" */
/** @import { Query } from "./listing.js" */
/** @import { ContentEntries, ContentEntry } from "./types/openapi.d.ts" */
/** @import { FormatVersion, Repository } from "./types/plugins.d.ts" */

/**
 * A version also has what its format says of it.
 * @typedef {ContentEntry & Pick<FormatVersion, "tags" | "published" | "mark">} Entry
 */
/** @typedef {Omit<ContentEntries, "entries"> & { entries: Entry[] }} Page */
/** By title. @typedef {Record<string, (one: Entry) => Content>} Columns */

/** @typedef {object} Extras
 * @property {Map<ContentEntry, Content>} [boxes] With which tags are selected.
 * @property {(key: string) => Content} [marks] What guards say of a version by its name, or of an image by its digest.
 * @property {Set<string>} [refused] The names of the files that the user may not download. */

const PLATFORMS_MAX = 3;
const REASON_CHARS_MAX = 200;
/** By artifact type. A bundle of Sigstore may have either of two. @type {[RegExp, string][]} */
const ATTACHMENTS = [
  [/sigstore\.bundle/, "Sigstore bundle"],
  [/\.sig\.|signature/, "signature"],
  [/sbom|spdx|cyclonedx|syft/, "SBOM"],
  [/\.att\.|in-toto|attestation/, "attestation"],
  [/report|sarif|vuln/, "report"],
];

/** One page. The packages of a group include those of its members. @param {Repository} about @param {Query} query */
export function readEntries({ repository, source }, query) {
  const { view, package: name, version, directory } = query;
  const members = source === "group" && view === "packages" && !name;
  return get("content/entries", {
    repository,
    view,
    package: name,
    version,
    directory,
    members: members || undefined,
    ...paging(query),
  });
}

/** All versions of a package, or all files of a version. Throws rather than return a part.
 * @param {Repository} about @param {{ package: string, version?: string }} parent */
export async function allEntries(about, parent) {
  /** @type {ContentEntry[]} */
  const all = [];
  for (let offset = 0; ;) {
    const page = await get("content/entries", {
      repository: about.repository,
      view: "packages",
      ...parent,
      sort: "name",
      offset,
    });
    all.push(...page.entries);
    if (page.is_partial || (page.next === null && all.length < page.total))
      throw new Error("The core cannot list all of this, so only the command line can promote or delete it.");
    if (page.next === null) return all;
    offset = page.next;
  }
}

/** What names a tag, an image or a file to `content/artifact` and to its page. @param {ContentEntry} entry */
export const referenceOf = ({ kind, stored, tag, digest, name }) => ({
  stored: stored ?? "",
  tag: tag ?? undefined,
  digest: tag ? undefined : (digest ?? undefined),
  name: kind === "file" ? name : undefined,
});

/**
 * Nothing if there are none.
 * @param {Repository} about
 * @param {Query} query
 * @param {Entry[]} all
 * @param {Extras} extras
 */
export function entries(about, query, all, extras) {
  /** @type {Columns} */
  const columns = {
    ...namingColumns(about, query, all[0]?.kind, extras),
    Size: (one) => atLeast(one, size(one.bytes)),
    ...times(all),
    Download: (one) => one.kind === "file" && !extras.refused?.has(one.name) && entryDownload(one),
  };
  const cells = Object.entries(columns).map(([title, cell]) => ({ title, ofRows: all.map(cell) }));
  const used = cells.filter(({ ofRows }) => ofRows.some(Boolean));
  return table(
    used.map(({ title }) => title),
    all.map((_, row) => used.map(({ ofRows }) => ofRows[row])),
  );
}

/**
 * @param {Repository} about
 * @param {Query} query
 * @param {string} kind That of the first row, since directories precede files.
 * @param {Extras} extras
 * @returns {Columns}
 */
function namingColumns({ repository }, query, kind, { boxes, marks }) {
  /** @param {Entry} one @param {Content} text */
  const toArtifact = (one, text) => link(withQuery("artifact", referenceOf(one)), text);
  /** A member's package remembers the group that has led to it. @param {Entry} one @param {string | null} [version] */
  const ofPackage = ({ name, member }, version) =>
    placeOf(member ?? repository, { package: name, version, through: member && repository });
  /** @param {Entry} one */
  const file = (one) => {
    const name = one.name.match(/[^/]*\/?$/)?.[0];
    return one.kind === "file"
      ? toArtifact(one, name)
      : link(placeOf(repository, { view: "files", directory: one.name }), name);
  };
  switch (kind) {
    case "tag":
      return {
        Tag: (one) =>
          h(
            "div",
            { class: "tag" },
            boxes?.get(one),
            h("div", {}, toArtifact(one, one.name), marks?.(one.digest ?? "")),
          ),
        Digest: (one) => [short(one.digest), h("div", {}, platforms(one))],
        "Signature, reports": attachments,
      };
    case "manifest":
      return {
        Digest: (one) => [toArtifact(one, short(one.digest)), marks?.(one.digest ?? "")],
        Platforms: platforms,
        "Signature, reports": attachments,
      };
    case "package":
      return {
        Package: (one) => link(ofPackage(one), path(one.name)),
        "Highest version": (one) => link(ofPackage(one, one.version), one.version),
        Member: ({ member }) =>
          member && h("a", { class: "quiet", href: `#/${placeOf(member)}` }, path(shownName(member))),
        Versions: (one) => one.count,
      };
    case "version":
      return {
        Version: (one) => [
          link(placeOf(repository, { package: query.package, version: one.name }), path(one.name)),
          distributionTags(one),
          marks?.(one.name),
          formatMark(one),
        ],
        From: (one) => one.is_fetched && "upstream",
      };
    case "directory":
      return { Name: file, Files: (one) => (one.count ? atLeast(one, one.count.toLocaleString()) : null) };
    default:
      return {
        File: file,
        Directory: ({ name }) =>
          query.version && name.includes("/") && h("span", { class: "name faint" }, path(name.replace(/[^/]*$/, ""))),
      };
  }
}

/** @param {Entry[]} all @returns {Columns} */
function times(all) {
  if (["tag", "manifest"].includes(all[0]?.kind)) {
    return {
      Pushed: (one) => [when(one.pushed), h("div", { class: "faint name" }, one.pusher)],
      "Last pull": (one) => when(one.last_download) ?? "never",
    };
  }
  if (all.some((one) => one.published)) return { Published: (one) => when(one.published ?? one.pushed) };
  // A yank or a deprecation stores a file again.
  return { Changed: (one) => [when(one.pushed), one.is_partial && one.kind === "directory" && " or later"] };
}

/** @param {Entry} version */
const distributionTags = ({ tags = [] }) => tags.map((tag) => [" ", h("span", { class: "badge good" }, tag)]);

/** @param {Entry} version */
const formatMark = ({ mark }) =>
  mark && [" ", badge(mark.word), h("div", { class: "faint name" }, mark.reason.slice(0, REASON_CHARS_MAX))];

/** @param {Entry} entry @param {string} amount */
const atLeast = (entry, amount) => (entry.is_partial ? `at least ${amount}` : amount);

/** @param {Entry} tag */
function platforms({ platforms: all }) {
  const more = all.length - PLATFORMS_MAX;
  const names = all.slice(0, PLATFORMS_MAX).map((name) => name.replace(/^linux\//, ""));
  return (
    all.length > 0 &&
    h("small", { class: "platforms", title: all.join(", ") }, names.join(", "), more > 0 && ` and ${more} more`)
  );
}

/** @param {Entry} tag */
function attachments({ attachments: types }) {
  const kinds = new Set(types.map((type) => ATTACHMENTS.find(([pattern]) => pattern.test(type))?.[1] ?? "other"));
  const isSigned = kinds.has("signature") || kinds.has("Sigstore bundle");
  return [!isSigned && faint("unsigned "), [...kinds].map((kind) => [h("span", { class: "badge" }, kind), " "])];
}
