// The rule that says what a repository keeps, with a preview of what it deletes.

import { post } from "./api.js";
import { manage } from "./calls.js";
import { advised, dialogButton, list } from "./dialog.js";
import { card, h } from "./dom.js";
import { area, change, currentPage, input, lines, typed } from "./forms.js";
import { counted } from "./listing.js";

/** @import { Json } from "./dom.js" */
/** @import { Step } from "./dialog.js" */

const LISTED_MAX = 500;

/** @param {Json} rule */
export function kept({ versions, pre_releases: preReleases, older_than: age, unused_for: unused, protect }) {
  const parts = [
    versions !== undefined ? `the last ${counted(versions, "version")}` : preReleases !== undefined && "all releases",
    preReleases !== undefined && `the last ${counted(preReleases, "pre-release")}`,
    age && `what is younger than ${age}`,
    unused && `what was used within ${unused}`,
  ].filter(Boolean);
  return parts.length > 0 ? `Keeps ${new Intl.ListFormat("en").format([...parts, ...(protect ?? []).map((/** @type {string} */ pattern) => `what matches “${pattern}”`)])}.` : "No rule.";
}

/** Several patterns on one line would protect nothing. A file's name can have a comma, so a stored pattern stays as it is.
 * @param {URLSearchParams} values @param {Json} stored */
function protectedBy(values, { protect = [] }) {
  const patterns = lines(values, "protect").map((line) => protect.find((/** @type {string} */ one) => one.trim() === line) ?? line);
  if (patterns.some((pattern) => pattern.includes(",") && !protect.includes(pattern))) throw new Error("Write each pattern on a line of its own, and * in place of a comma.");
  return patterns;
}

/** @param {URLSearchParams} values @param {Json} stored */
function ruleOf(values, stored) {
  const count = (/** @type {string} */ name) => (values.has(name) ? Number(values.get(name)) : undefined);
  return {
    versions: count("versions"), pre_releases: count("pre_releases"),
    older_than: typed(values, "older_than"), unused_for: typed(values, "unused_for"), protect: protectedBy(values, stored),
  };
}

/** @param {Json} about @param {Json} keep */
async function apply(about, keep) {
  const { repository } = about;
  if (about.plugin) return manage(about, "PUT", "retention", { repository, keep });
  await change("repository-settings", repository, (stored) => (stored.keep = keep));
  return post("clean-up", { repository }).catch((error) => {
    throw advised(error, "The rule is saved, and the next collection applies it.");
  });
}

/** @param {Json} about @param {Json} keep @returns {Promise<Step>} */
async function preview(about, keep) {
  const { repository } = about;
  const { deleted = [], waiting = [], warning } = await (about.plugin ? manage(about, "PUT", "retention", { repository, keep, dry_run: true }) : post("clean-up", { repository, preview: keep }));
  const lost = [...deleted, ...waiting];
  return {
    content: [
      h("p", {}, kept(keep)),
      h("p", {}, lost.length > 0 ? `This would delete ${lost.length.toLocaleString()}, now or after their grace period:` : "This would delete nothing now."),
      lost.length > 0 && list(lost.slice(0, LISTED_MAX)),
      lost.length > LISTED_MAX && h("p", { class: "faint" }, "`gossamer repo keep --dry-run` lists the rest."),
      warning && card("warn", warning),
    ],
    button: lost.length > 0 ? "Save and delete" : "Save the rule",
    isDangerous: lost.length > 0,
    next: async () => {
      const done = await apply(about, keep);
      return done.warning && done.warning !== warning ? { content: card("warn", done.warning), hasChanged: true } : { page: currentPage() };
    },
  };
}

/** @param {Json} about @param {Json} rule */
export const cleanUp = (about, rule) => dialogButton("Clean-up", async () => ({
  content: [
    h("p", {}, "A version stays if any of these keeps it. With all fields empty, everything stays."),
    input("Keep the last versions", { name: "versions", type: "number", min: 0, value: rule.versions }, "Of each package. For images, of the tags."),
    input("Keep the last pre-releases", { name: "pre_releases", type: "number", min: 0, value: rule.pre_releases, placeholder: "as many" }),
    input("Keep what is younger than", { name: "older_than", value: rule.older_than }, "Such as 30d."),
    input("Keep what was used within", { name: "unused_for", value: rule.unused_for }),
    area("Always keep", "protect", rule.protect?.join("\n"), "One pattern on each line, such as v* or latest."),
  ],
  button: "Preview",
  next: (values) => preview(about, ruleOf(values, rule)),
}));
