// The dialogs that delete, and the pages that follow them.

import { aboutRepository } from "./about.js";
import { get, send } from "./api.js";
import { callPlugin, filled, manage, ownName, queryFor } from "./calls.js";
import { undoNote } from "./deleted.js";
import { advised, dialogButton, fileCount, isMissing, list } from "./dialog.js";
import { card, code, field, h, omitted, shownName } from "./dom.js";
import { allEntries } from "./entries.js";
import { counted, placeOf } from "./listing.js";

/** @import { Step } from "./dialog.js" */
/** @import { Content } from "./dom.js" */
/** @import { StoredFile, Subject } from "./templates.js" */
/** @import { Repository } from "./types/plugins.d.ts" */

/** @typedef {{ package: string, version: string }} Release */

const TAKEN = "In most formats, you cannot publish different content under a deleted version's number.";

/** @param {Repository} about */
const exists = ({ repository }) =>
  aboutRepository(repository).then(
    () => true,
    (error) => {
      if (isMissing(error)) return false;
      throw error;
    },
  );

/**
 * The nearest page above what was deleted that still has something. A repository that is gone still shows its
 * deletions.
 * @param {Repository} about
 * @param {Subject} subject
 */
async function pageAbove({ repository }, { package: name, version, name: file = "" }) {
  const directories = name ? [] : [...file.matchAll(/\//g)].map(({ index }) => file.slice(0, index + 1)).reverse();
  const places = [
    ...(name && version && file ? [{ package: name, version }] : []),
    ...(name ? [{ package: name }] : []),
    ...directories.map((directory) => ({ view: "files", directory })),
  ];
  for (const place of places) {
    const found = await get("content/entries", { repository, view: "packages", ...place }).catch(() => null);
    if (found?.entries.length) return placeOf(repository, place);
  }
  return placeOf(repository);
}

/** @param {Repository} about @param {Content} question
 * @param {(values: URLSearchParams) => Promise<string>} carryOut Returns the next page. @returns {Step} */
const asking = (about, question, carryOut) => ({
  content: [question, undoNote(about.repository)],
  button: "Delete now",
  isDangerous: true,
  next: async (values) => ({ page: await carryOut(values) }),
});

/** @param {Repository} about @param {"delete_repository" | "delete_version" | "delete_file"} action
 * @param {Record<string, string | undefined>} [values] */
async function declared(about, action, values) {
  const template = about.presentation?.actions[action];
  if (!template) throw new Error("The plugin does not offer this deletion.");
  await callPlugin(about, "DELETE", filled(template, { ...values, repository: ownName(about) }));
}

/** @param {Repository} about @param {StoredFile} file */
const deleteFile = (about, { name, stored }) =>
  declared(about, "delete_file", { name, part: stored?.split("/").pop() });

/** @param {Repository} about */
export function repositoryDeletion(about) {
  const { repository } = about;
  const name = shownName(repository);
  const kind = about.is_snapshot ? "snapshot" : "repository";
  /** @param {URLSearchParams} values */
  const carryOut = async (values) => {
    if (values.get("name")?.trim() !== name) throw new Error(`Nothing was deleted: type ${name} to confirm.`);
    if (about.is_snapshot && !about.plugin) await send(`api/v1/images/snapshots/${repository}`, { method: "DELETE" });
    else if (about.is_snapshot) await manage(about, "DELETE", "snapshot", { repository });
    else if (about.plugin) await declared(about, "delete_repository");
    else await send(`api/v1/repositories/${repository}`, { method: "DELETE" });
    if (await exists(about))
      throw new Error(`${name} still exists. Something may have written to it meanwhile: delete it again.`);
    return placeOf("", { deleted: repository });
  };
  const question = () => [
    h("p", {}, `Delete the ${kind} `, code(name), " with everything in it? Repositories below its name stay."),
    about.source === "group" && h("p", {}, "Its members and their packages stay."),
    field("Type its name to confirm", { name: "name", required: "", autocomplete: "off", autocapitalize: "none" }),
  ];
  return dialogButton(`Delete ${kind}`, async () => asking(about, question(), carryOut), true);
}

/** @param {Repository} about @param {Subject & StoredFile} file */
export function fileDeletion(about, file) {
  const question = h("p", {}, "Delete the file ", code(file.name), " from ", code(shownName(about.repository)), "?");
  const carryOut = () => deleteFile(about, file).then(() => pageAbove(about, file));
  return dialogButton("Delete file", async () => asking(about, question, carryOut), true);
}

/** Those that were published here. @param {Repository} about @param {{ package: string, version?: string }} parent */
export const ownEntries = async (about, parent) => (await allEntries(about, parent)).filter((one) => !one.is_fetched);

/**
 * It lists the files anew, so another attempt continues where one has stopped.
 * @param {Repository} about
 * @param {Release} release
 */
async function deleteVersion(about, release) {
  if (about.presentation?.actions.delete_version) return declared(about, "delete_version", release);
  const files = await ownEntries(about, release);
  for (const [done, file] of files.entries()) {
    await deleteFile(about, file).catch((error) => {
      throw advised(error, `Stopped at ${file.name}, with ${done} of ${fileCount(files.length)} deleted.`);
    });
  }
}

/** @param {Repository} about @param {Release} release */
export function versionDeletion(about, release) {
  const carryOut = () => deleteVersion(about, release).then(() => pageAbove(about, release));
  const begin = async () => {
    const files = await ownEntries(about, release);
    const what = code(`${release.package} ${release.version}`);
    const question = [
      h("p", {}, "Delete ", what, " from ", code(shownName(about.repository)), `, with ${fileCount(files.length)}?`),
      list(files.map(({ name }) => name)),
      omitted(TAKEN),
    ];
    return asking(about, question, carryOut);
  };
  return dialogButton("Delete version", begin, true);
}

/** @param {Repository} about @param {string} name */
async function deletePackage(about, name) {
  // A format's call for one version deletes them all if it is given none. To another plugin, that may mean anything.
  if (about.presentation?.actions.delete_version?.startsWith("/api/v1/repository/packages?")) {
    await manage(about, "DELETE", `packages?${queryFor(about, { package: name })}`);
    return;
  }
  for (const { name: version } of await ownEntries(about, { package: name }))
    await deleteVersion(about, { package: name, version });
}

/** @param {Repository} about @param {string} name */
export function packageDeletion(about, name) {
  const carryOut = () => deletePackage(about, name).then(() => pageAbove(about, { package: name }));
  const begin = async () => {
    const versions = await ownEntries(about, { package: name });
    const all = `, with ${counted(versions.length, "version")}?`;
    const question = [
      h("p", {}, "Delete the package ", code(name), " from ", code(shownName(about.repository)), all),
      list(versions.map((version) => version.name)),
      omitted(TAKEN, about.source === "cache" && " What was fetched from the upstream stays."),
    ];
    return asking(about, question, carryOut);
  };
  return dialogButton("Delete package", begin, true);
}

/** @param {Repository} about @param {string} reference */
async function deleteManifest({ repository }, reference) {
  await send(`v2/${repository}/manifests/${reference}`, { method: "DELETE" });
  return placeOf(repository);
}

/** @param {Repository} about @param {string} tag @param {string} digest That of the image which the page shows. */
export function tagDeletion(about, tag, digest) {
  const question = h(
    "p",
    {},
    "Delete the tag ",
    code(`${about.repository}:${tag}`),
    "? Other tags of its image stay. Without any, retention may delete the image.",
  );
  const carryOut = async () => {
    const found = await get("content/artifact", { stored: about.repository, tag });
    if (found.digest !== digest)
      throw new Error("Nothing was deleted: the tag has been pushed again. Reload the page.");
    return deleteManifest(about, tag);
  };
  return dialogButton("Delete tag", async () => asking(about, question, carryOut), true);
}

/** @param {Repository} about @param {string} digest @param {string | null | undefined} type Its artifact type. */
export function manifestDeletion(about, digest, type) {
  const kind = !type || /image|manifest\.list/.test(type) ? "image" : "artifact";
  const begin = async () => {
    const { tags, indexes, omissions, content } = await get("content/artifact", { stored: about.repository, digest });
    const ending = tags.length > 0 ? ` with ${counted(tags.length, "tag")}?` : "? It has no tag.";
    const question = [
      h("p", {}, `Delete the ${kind} `, code(`${about.repository}@${digest}`), ending),
      tags.length > 0 && list(tags),
      content && content.manifests.length > 0 && h("p", {}, "Its platforms stay, as images without a tag."),
      indexes.length > 0 && card("warn", "These indexes list it, and will be incomplete:", list(indexes)),
      omissions.map((sentence) => omitted(sentence)),
    ];
    return asking(about, question, () => deleteManifest(about, digest));
  };
  return dialogButton(`Delete ${kind}`, begin, true);
}
