// Whether the user may pull an artifact, and the notices that say why not.

import { get } from "./api.js";
import { card, h, link, path } from "./dom.js";

/** @import { ArtifactDetails, Session } from "./types/openapi.d.ts" */

/**
 * Names an image, a tag or a file.
 * @typedef {{ stored: string, tag?: string, digest?: string, name?: string }} Reference
 */

/** So many files of a refused version are asked about. */
const ASKED_MAX = 12;

/** @param {Reference} reference */
export const loadArtifact = (reference) => get("content/artifact", reference);

/** For the artifact's own page. @param {Session} session @param {ArtifactDetails} found @param {Reference} reference */
export function refusal(session, { admission: { verdict, reason }, is_cached: isCached, stored, digest }, { tag }) {
  if (!reason) return null;
  const title = verdict === "refused" ? "You cannot pull this" : "Pulls fail at present";
  const more =
    isCached && " This is judged by what the cache has stored. A pull first fetches the upstream's signatures.";
  // The policy's text is for operators.
  const trial = `try?${new URLSearchParams({ url: `/v2/${stored}/manifests/${tag ?? digest}` })}`;
  const rules = (session.may_administer || session.may_observe) && [" ", link(trial, "Show the deciding rules")];
  return card(
    "bad",
    h("strong", {}, title),
    ": ",
    reason,
    h("div", { class: "faint" }, "So its content is not shown.", more, rules),
  );
}

/** @param {ArtifactDetails} found */
export function yank({ content, file }) {
  const isYanked =
    content?.facts.yanked === true || Object.keys(content?.annotations ?? {}).some((key) => key.endsWith(".yanked"));
  return file && isYanked ? card("warn", "This is yanked, so clients do not choose it.") : null;
}

/** @param {ArtifactDetails} found */
export function deprecation({ content, file }) {
  const reason = content?.facts.deprecated;
  return file && typeof reason === "string" && reason ? card("warn", "This version is deprecated: ", reason) : null;
}

/**
 * Why a command that a list offers would fail, or should not be used. The list does not depend on it.
 * @param {Reference} reference
 */
export async function refusalOf(reference) {
  const found = await loadArtifact(reference).catch(() => null);
  if (!found) return null;
  const { admission, file } = found;
  if (!admission.reason || found.is_cached) return deprecation(found);
  const what = file
    ? ["You cannot pull ", path(file.name.split("/").pop() ?? ""), ": "]
    : "This pull fails at present: ";
  return card("warn", what, admission.reason);
}

/** In doubt, yes. Admission judges each file of a version by itself. @param {Reference[]} files */
export async function isInstallable(files) {
  for (const file of files) {
    const found = await loadArtifact(file).catch(() => null);
    if (!found || (found.admission.verdict !== "refused" && !yank(found))) return true;
  }
  return false;
}

/** The names of the files that get no download. Beyond the first few, they are taken to be refused like the main one.
 * @param {Reference[]} files Those of a version whose main file is refused. */
export async function refusedAmong(files) {
  const refused = new Set(files.map(({ name }) => name ?? ""));
  for (const file of files.slice(1, ASKED_MAX)) {
    const found = await loadArtifact(file).catch(() => null);
    if (!found?.admission.reason) refused.delete(file.name ?? "");
  }
  return refused;
}
