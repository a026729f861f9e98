// What a package's format says of it: its versions in order, and the description and README of one.

import { Refusal } from "./api.js";
import { factsOf } from "./artifact.js";
import { manageIfOffered } from "./calls.js";
import { card, code, h, omitted } from "./dom.js";
import { definitions } from "./facts.js";
import { PAGE } from "./listing.js";
import { outward, readme } from "./readme.js";

/** @import { Content, Json } from "./dom.js" */

/** Then the core's list is shown without the format's word. */
const WAIT_MS = 3000;
const OPEN_DEPENDENCIES_MAX = 12;
const LICENSE_CHARS_MAX = 120;

/** To another plugin, these paths may mean anything. @param {Json} about */
const isFormat = ({ presentation }) => presentation?.actions?.fetched?.endsWith("upstream");

/** The highest first. None if the plugin does not tell. @param {Json} about @param {string} name @returns {Promise<Json[] | null>} */
export async function versionsOf(about, name) {
  if (!isFormat(about)) return [];
  const late = new Promise((resolve) => setTimeout(resolve, WAIT_MS, null));
  return Promise.race([manageIfOffered(about, "versions", { package: name }).then((answer) => answer?.versions ?? [], () => null), late]);
}

/** Adds the format's marks to a page of the core. Its order counts only if it knows all that is stored.
 * @param {Json} page @param {Json[]} versions @param {Record<string, string>} query @returns {Json} */
export function withFormat(page, versions, { sort, filter = "", offset = "0" }) {
  const matching = versions.filter(({ name }) => name.toLowerCase().includes(filter.toLowerCase()));
  const known = new Map(versions.map((one) => [one.name, one]));
  const isWhole = matching.length === page.total && page.entries.every((/** @type {Json} */ { name }) => known.has(name));
  /** @type {Json[]} */
  const entries = isWhole && sort === "version" ? matching.slice(Number(offset), Number(offset) + PAGE) : page.entries;
  return { ...page, entries: entries.map((one) => ({ kind: "version", ...known.get(one.name), ...one })) };
}

/** For RPMs, for formats of other people, and while a plugin is away. @param {Json} facts */
function summaryOfFacts(facts) {
  const text = (/** @type {unknown} */ value) => (typeof value === "string" ? value : "");
  const needed = ["dependencies", "requires", "requires_dist", "require"].map((key) => facts[key]).find((value) => value && typeof value === "object") ?? [];
  const dependencies = Object.entries(needed).map(([name, one]) => (Array.isArray(needed) ? text(one) || `${one?.name} ${one?.version ?? ""}` : `${name} ${text(one)}`));
  return {
    description: text(facts.description), license: text(facts.license), keywords: [facts.keywords].flat().filter(text),
    links: [facts.homepage].filter(text).map((url) => ["Homepage", url]), dependencies: dependencies.length > 0 ? [["Dependencies", dependencies]] : [],
  };
}

/** @param {Json} summary */
function details({ license, links, keywords, dependencies }) {
  /** @param {[string, string[]]} kind @param {number} position */
  const needs = ([title, all], position) => h("details", { open: position === 0 && all.length <= OPEN_DEPENDENCIES_MAX && "" },
    h("summary", {}, `${title} (${all.length})`), h("ul", {}, all.map((one) => h("li", {}, code(one)))));
  const facts = definitions([
    ["Licence", license.length > LICENSE_CHARS_MAX ? h("details", {}, h("summary", {}, `${license.split("\n")[0].slice(0, LICENSE_CHARS_MAX)}…`), license) : license],
    ...links.map((/** @type {string[]} */ [title, url]) => [title, outward(url, url.replace(/^https:\/\//, ""))]),
    ["Keywords", keywords.length > 0 && keywords.map((/** @type {string} */ word) => [h("span", { class: "badge" }, word), " "])],
  ]);
  return (facts || dependencies.length > 0) && card("summary", facts, dependencies.map(needs));
}

/** The three parts of a page. @param {Json} about @param {Json} subject @param {URLSearchParams} main Its main file.
 * @returns {Promise<{ description: Content, details: Content, readme: Content }>} */
export async function describe(about, { package: name, version }, main) {
  let cause = "";
  const answer = isFormat(about) && (await manageIfOffered(about, "about", { package: name, version }).catch((error) => {
    // The page names a refusal elsewhere.
    if (!(error instanceof Refusal && [401, 403].includes(error.status))) cause = error.message;
  }));
  const { summary, readme: text } = answer?.about ?? { summary: summaryOfFacts(await factsOf(main)) };
  return {
    description: summary.description && h("p", { class: "lead" }, summary.description),
    details: details(summary),
    readme: [
      cause && omitted(`Cannot show a README: ${cause}`),
      text && [h("h2", {}, `README of ${version}`), readme(text.tokens), text.is_cut && omitted("The rest is too long to show.")],
    ],
  };
}
