// The rule that says what a repository keeps, with a preview of what it deletes.

import { get, post, put } from "./api.js";
import { manage } from "./calls.js";
import { advised, dialogButton, list } from "./dialog.js";
import { h, omitted, warning } from "./dom.js";
import { area, choice, currentPage, input, lines, typed } from "./forms.js";
import { counted } from "./listing.js";

/** @import { Step } from "./dialog.js" */
/** @import { KeepRule } from "./types/openapi.d.ts" */
/** @import { Repository, Retention } from "./types/plugins.d.ts" */

/** What the core or a plugin says that a rule deletes.
 * @typedef {{ deleted?: string[], waiting?: string[], warning?: string | null }} Outcome */

const LISTED_MAX = 500;

const ORIGINS = [
  ["", "own ones; with a time and an upstream, choose below"],
  ["own", "only own ones"],
  ["fetched", "only fetched ones"],
  ["both", "own and fetched ones"],
];

/** @param {KeepRule} rule */
export function kept(rule) {
  const sentences = [
    keptVersions(rule),
    rule.untagged_for && `Deletes images that have had no tag for ${rule.untagged_for}.`,
    rule.only && rule.only !== "both" && `Deletes only ${rule.only} versions.`,
  ];
  return sentences.filter(Boolean).join(" ") || "No rule.";
}

/** Null if the rule keeps all. @param {KeepRule} rule */
function keptVersions({ versions, pre_releases: preReleases, older_than: age, unused_for: unused, protect }) {
  const countsVersions = typeof versions === "number";
  const countsPreReleases = typeof preReleases === "number";
  const parts = [
    countsVersions ? `the last ${counted(versions, "version")}` : countsPreReleases && "all releases",
    countsPreReleases && `the last ${counted(preReleases, "pre-release")}`,
    age && `what is younger than ${age}`,
    unused && `what was used within ${unused}`,
  ].filter((part) => typeof part === "string");
  if (parts.length === 0) return null;
  const patterns = (protect ?? []).map((pattern) => `what matches “${pattern}”`);
  return `Keeps ${new Intl.ListFormat("en").format([...parts, ...patterns])}.`;
}

/**
 * Several patterns on one line would protect nothing. A file's name can have a comma, so a stored pattern stays as it
 * is.
 * @param {URLSearchParams} values
 * @param {KeepRule} stored
 */
function protectedBy(values, { protect = [] }) {
  const patterns = lines(values, "protect").map((line) => protect.find((one) => one.trim() === line) ?? line);
  if (patterns.some((pattern) => pattern.includes(",") && !protect.includes(pattern)))
    throw new Error("Write each pattern on a line of its own, and * in place of a comma.");
  return patterns;
}

/** @param {Repository} about @param {KeepRule} rule */
const showsUntagged = (about, rule) => !about.plugin || Boolean(rule.untagged_for);

/** @param {Repository} about @param {URLSearchParams} values @param {KeepRule} stored @returns {KeepRule} */
function ruleOf(about, values, stored) {
  const count = (/** @type {string} */ name) => (values.has(name) ? Number(values.get(name)) : undefined);
  return {
    ...stored,
    ...(showsUntagged(about, stored) && { untagged_for: typed(values, "untagged_for") }),
    only: /** @type {KeepRule["only"]} */ (typed(values, "only")),
    versions: count("versions"),
    pre_releases: count("pre_releases"),
    older_than: typed(values, "older_than"),
    unused_for: typed(values, "unused_for"),
    protect: protectedBy(values, stored),
  };
}

/** @param {Repository} about @param {{ keep: KeepRule, dry_run?: boolean }} fields */
const setRetention = async (about, fields) =>
  /** @type {Retention} */ (await manage(about, "PUT", "retention", { repository: about.repository, ...fields }));

/** @param {Repository} about @param {KeepRule} keep @returns {Promise<Outcome>} */
async function apply(about, keep) {
  if (about.plugin) return setRetention(about, { keep });
  const name = about.repository;
  const stored = await get("repository-settings/{name}", { name });
  await put("repository-settings/{name}", { ...stored, keep }, { name });
  return post("clean-up", { repository: name }).catch((error) => {
    throw advised(error, "The rule is saved, and the next collection applies it.");
  });
}

/** @param {Repository} about @param {KeepRule} keep @returns {Promise<Step>} */
async function preview(about, keep) {
  /** @type {Outcome} */
  const planned = about.plugin
    ? await setRetention(about, { keep, dry_run: true })
    : await post("clean-up", { repository: about.repository, preview: keep });
  const { deleted = [], waiting = [] } = planned;
  const lost = [...deleted, ...waiting];
  return {
    content: [
      h("p", {}, kept(keep)),
      h(
        "p",
        {},
        lost.length > 0
          ? `This would delete ${lost.length.toLocaleString()}, now or after their grace period:`
          : "This would delete nothing now.",
      ),
      lost.length > 0 && list(lost.slice(0, LISTED_MAX)),
      lost.length > LISTED_MAX && omitted(`Only the first ${LISTED_MAX} are listed.`),
      planned.warning && warning(planned.warning),
    ],
    button: lost.length > 0 ? "Save and delete" : "Save the rule",
    isDangerous: lost.length > 0,
    next: async () => {
      const done = await apply(about, keep);
      return done.warning && done.warning !== planned.warning
        ? { content: warning(done.warning), hasChanged: true }
        : { page: currentPage() };
    },
  };
}

/** @param {Repository} about @param {KeepRule} rule */
export const cleanUp = (about, rule) =>
  dialogButton("Clean-up", async () => ({
    content: [
      h("p", {}, "A version stays if any of these keeps it. With all fields empty, everything stays."),
      input(
        "Keep the last versions",
        { name: "versions", type: "number", min: 0, value: rule.versions },
        "Of each package. For images, of the tags.",
      ),
      input("Keep the last pre-releases", {
        name: "pre_releases",
        type: "number",
        min: 0,
        value: rule.pre_releases,
        placeholder: "as many",
      }),
      input("Keep what is younger than", { name: "older_than", value: rule.older_than }, "Such as 30d."),
      input("Keep what was used within", { name: "unused_for", value: rule.unused_for }),
      area("Always keep", "protect", rule.protect?.join("\n"), "One pattern on each line, such as v* or latest."),
      showsUntagged(about, rule) &&
        input("Keep images without a tag for", { name: "untagged_for", value: rule.untagged_for }, "Such as 7d."),
      choice("Versions that may be deleted", { name: "only", value: rule.only }, ORIGINS),
    ],
    button: "Preview",
    next: (values) => preview(about, ruleOf(about, values, rule)),
  }));
