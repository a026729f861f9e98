// What a package's format says of it: its versions in order, and the description and README of one.

import { loadArtifact } from "./admission.js";
import { Refusal } from "./api.js";
import { manageIfOffered } from "./calls.js";
import { card, code, h, messageOf, omitted } from "./dom.js";
import { referenceOf } from "./entries.js";
import { definitions, isRecord } from "./facts.js";
import { PAGE } from "./listing.js";
import { outward, readme } from "./readme.js";

/** @import { Content } from "./dom.js" */
/** @import { Page } from "./entries.js" */
/** @import { Query } from "./listing.js" */
/** @import { Chosen } from "./package.js" */
/** @import { ContentEntries } from "./types/openapi.d.ts" */
/** @import { About, FormatVersion, Repository, Summary } from "./types/plugins.d.ts" */

/** The three parts of a page. @typedef {{ description: Content, summary: Content, readme: Content }} Described */

/** Then the core's list is shown without the format's word. */
const WAIT_MS = 3000;
const OPEN_DEPENDENCIES_MAX = 12;
const LICENSE_CHARS_MAX = 120;

/** To another plugin, these paths may mean anything. @param {Repository} about */
const isFormat = ({ presentation }) => presentation?.actions.fetched?.endsWith("upstream");

/** The highest first. Null if the plugin does not tell. @param {Repository} about @param {string} name
 * @returns {Promise<FormatVersion[] | null>} */
export async function versionsOf(about, name) {
  if (!isFormat(about)) return [];
  const asking = /** @type {Promise<{ versions?: FormatVersion[] } | null>} */ (
    manageIfOffered(about, "versions", { package: name })
  );
  /** @type {Promise<null>} */
  const late = new Promise((resolve) => setTimeout(resolve, WAIT_MS, null));
  return Promise.race([
    asking.then(
      (answer) => answer?.versions ?? [],
      () => null,
    ),
    late,
  ]);
}

/** Adds the format's marks to a page of the core. Its order counts only if it knows all that is stored.
 * @param {ContentEntries} page @param {FormatVersion[]} versions @param {Query} query @returns {Page} */
export function withFormat(page, versions, { sort, filter = "", offset = "0" }) {
  const matching = versions.filter(({ name }) => name.toLowerCase().includes(filter.toLowerCase()));
  const known = new Map(versions.map((one) => [one.name, one]));
  const isWhole = matching.length === page.total && page.entries.every(({ name }) => known.has(name));
  if (!isWhole || sort !== "version" || page.entries.length === 0)
    return { ...page, entries: page.entries.map((one) => ({ ...known.get(one.name), ...one })) };
  // The format's page may have versions that the core's lacks. For those, the format's own fields are enough.
  const ofCore = new Map(page.entries.map((one) => [one.name, one]));
  const blank = { ...page.entries[0], pushed: null, is_partial: false };
  const shown = matching.slice(Number(offset), Number(offset) + PAGE);
  const entries = shown.map((one) => ({ ...(ofCore.get(one.name) ?? blank), ...one }));
  return { ...page, entries };
}

/**
 * @param {Repository} about
 * @param {Chosen} chosen
 * @param {boolean} [isRefused] The plugin's attempt to read it would be recorded as a refused download.
 * @returns {Promise<Described>}
 */
export async function describe(about, { package: name, version, files }, isRefused) {
  let told;
  let cause = "";
  try {
    const isAsked = isFormat(about) && !isRefused;
    const answer = isAsked ? await manageIfOffered(about, "about", { package: name, version }) : null;
    told = /** @type {{ about?: About | null } | null} */ (answer)?.about;
  } catch (error) {
    // The page names a refusal elsewhere.
    if (!(error instanceof Refusal && [401, 403].includes(error.status))) cause = messageOf(error);
  }
  const summary = told?.summary ?? summaryOfFacts((await loadArtifact(referenceOf(files[0]))).content?.facts ?? {});
  const text = told?.readme;
  return {
    description: summary.description && h("p", { class: "lead" }, summary.description),
    summary: summaryCard(summary),
    readme: [
      cause ? omitted(`Cannot show a README: ${cause}`) : null,
      text && [
        h("h2", {}, `README of ${version}`),
        readme(text.tokens),
        text.is_cut && omitted("The rest is too long to show."),
      ],
    ],
  };
}

/** @param {unknown} value */
const textOf = (value) => (typeof value === "string" ? value : "");

/**
 * For RPMs, for formats of other people, and while a plugin is away.
 * @param {Record<string, unknown>} facts
 * @returns {Summary}
 */
function summaryOfFacts(facts) {
  const needed = ["dependencies", "requires", "requires_dist", "require"]
    .map((key) => facts[key])
    .find((value) => value && typeof value === "object");
  const dependencies = dependenciesIn(needed);
  const homepage = textOf(facts.homepage);
  return {
    description: textOf(facts.description),
    license: textOf(facts.license),
    keywords: [facts.keywords].flat().map(textOf).filter(Boolean),
    links: homepage ? [["Homepage", homepage]] : [],
    dependencies: dependencies.length > 0 ? [["Dependencies", dependencies]] : [],
  };
}

/** @param {unknown} needed Ranges by name, or a list of texts or of objects. */
function dependenciesIn(needed) {
  if (isRecord(needed)) return Object.entries(needed).map(([name, range]) => `${name} ${textOf(range)}`);
  /** @type {unknown[]} */
  const all = Array.isArray(needed) ? needed : [];
  return all.map((one) => (isRecord(one) ? `${textOf(one.name)} ${textOf(one.version)}` : textOf(one)));
}

/** @param {Summary} summary */
function summaryCard({ license, links, keywords, dependencies }) {
  /** @param {[string, string[]]} kind @param {number} position */
  const needs = ([title, all], position) =>
    h(
      "details",
      { open: position === 0 && all.length <= OPEN_DEPENDENCIES_MAX && "" },
      h("summary", {}, `${title} (${all.length})`),
      h(
        "ul",
        {},
        all.map((one) => h("li", {}, code(one))),
      ),
    );
  /** @param {[string, string]} titled @returns {[string, Content]} */
  const linked = ([title, url]) => [title, outward(url, url.replace(/^https:\/\//, ""))];
  const beginning = `${license.split("\n")[0].slice(0, LICENSE_CHARS_MAX)}…`;
  const facts = definitions([
    ["Licence", license.length > LICENSE_CHARS_MAX ? h("details", {}, h("summary", {}, beginning), license) : license],
    ...links.map(linked),
    ["Keywords", keywords.length > 0 && keywords.map((word) => [h("span", { class: "badge" }, word), " "])],
  ]);
  return (facts || dependencies.length > 0) && card("summary", facts, dependencies.map(needs));
}
