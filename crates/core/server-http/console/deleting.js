// The dialogs that delete, and the pages that follow them.

import { get, send } from "./api.js";
import { callPlugin, filled, manage, ownName } from "./calls.js";
import { advised, dialogButton, fileCount, isMissing, list } from "./dialog.js";
import { card, code, field, h, shownName } from "./dom.js";
import { counted } from "./listing.js";

/** @import { Content, Json } from "./dom.js" */
/** @import { Step } from "./dialog.js" */

/** @param {Json} repository */
const exists = ({ repository }) => get(`content/repository?${new URLSearchParams({ repository })}`).then(() => true, (error) => {
  if (isMissing(error)) return false;
  throw error;
});

/** The nearest page above what was deleted that still has something.
 * @param {Json} repository @param {Json} subject */
async function pageAbove(repository, { package: name, version, name: file }) {
  const directories = name ? [] : [...(file ?? "").matchAll(/\//g)].map(({ index }) => file.slice(0, index + 1)).reverse();
  /** @type {Json[]} */
  const places = [
    ...(name && version && file ? [{ package: name, version }] : []),
    ...(name ? [{ package: name }] : []),
    ...directories.map((directory) => ({ view: "files", directory })),
  ];
  for (const place of places) {
    const found = await get(`content/entries?${new URLSearchParams({ repository: repository.repository, view: "packages", ...place })}`).catch(() => null);
    if (found?.entries.length) return `repositories/${repository.repository}?${new URLSearchParams(place)}`;
  }
  return (await exists(repository).catch(() => false)) ? `repositories/${repository.repository}` : "repositories";
}

/** @param {Content} question @param {(values: URLSearchParams) => Promise<string>} remove Returns the next page. @returns {Step} */
const asking = (question, remove) => ({
  content: [question, h("p", { class: "faint" }, "For a while, ", code("gossamer repo undo"), " can bring the content back.")],
  button: "Delete now",
  isDangerous: true,
  next: async (values) => ({ page: await remove(values) }),
});

/** @param {Json} repository @param {string} action @param {Json} [values] */
const declared = async (repository, action, values) =>
  callPlugin(repository, "DELETE", filled(repository.presentation.actions[action], { ...values, repository: ownName(repository) }));

/** @param {Json} repository @param {Json} file */
const deleteFile = (repository, { name, stored }) => declared(repository, "delete_file", { name, part: stored?.split("/").pop() });

/** Its readers and its clean-up would otherwise hold for a later repository of that name. @param {Json} repository */
async function resetSettings({ repository, plugin }) {
  const path = `repository-settings/${encodeURIComponent(repository)}`;
  const settings = await get(path).catch(() => null);
  const isStored = settings && settings.revision?.split(".")[0] !== "0";
  const isCache = !plugin && settings?.upstream;
  if (isStored && !isCache) await send(`api/v1/${path}`, { method: "DELETE" });
}

/** @param {Json} repository */
export function repositoryDeletion(repository) {
  const name = shownName(repository.repository);
  const kind = repository.is_snapshot ? "snapshot" : "repository";
  /** @param {URLSearchParams} values */
  const remove = async (values) => {
    if (values.get("name")?.trim() !== name) throw new Error(`Nothing was deleted: type ${name} to confirm.`);
    if (repository.is_snapshot && !repository.plugin) await send(`api/v1/images/snapshots/${repository.repository}`, { method: "DELETE" });
    else if (repository.is_snapshot) await manage(repository, "DELETE", "snapshot", { repository: repository.repository });
    else if (repository.plugin) await declared(repository, "delete_repository");
    else await send(`api/v1/repositories/${repository.repository}`, { method: "DELETE" });
    if (await exists(repository)) throw new Error(`${name} still exists. Something may have written to it meanwhile: delete it again.`);
    await resetSettings(repository);
    return "repositories";
  };
  return dialogButton(`Delete ${kind}`, async () => asking([
    h("p", {}, `Delete the ${kind} `, code(name), " with everything in it? Repositories below its name stay."),
    field("Type its name to confirm", { name: "name", required: "", autocomplete: "off", autocapitalize: "none" }),
  ], remove), true);
}

/** @param {Json} repository @param {Json} file */
export const fileDeletion = (repository, file) => dialogButton("Delete file", async () => asking(
  h("p", {}, "Delete the file ", code(file.name), " from ", code(shownName(repository.repository)), "?"),
  () => deleteFile(repository, file).then(() => pageAbove(repository, file)),
), true);

/** @param {Json} repository @param {Json} version @param {Json[]} files */
export function versionDeletion(repository, version, files) {
  // Another attempt continues behind these.
  let done = 0;
  const oneByOne = async () => {
    for (const file of files.slice(done)) {
      await deleteFile(repository, file).catch((error) => {
        throw advised(error, `Stopped at ${file.name}, with ${done} of ${fileCount(files.length)} deleted.`);
      });
      done += 1;
    }
  };
  const remove = async () => {
    await (repository.presentation.actions.delete_version ? declared(repository, "delete_version", version) : oneByOne());
    return pageAbove(repository, version);
  };
  return dialogButton("Delete version", async () => asking([
    h("p", {}, "Delete ", code(`${version.package} ${version.version}`), " from ", code(shownName(repository.repository)), `, with ${fileCount(files.length)}?`),
    list(files.map(({ name }) => name)),
    h("p", { class: "faint" }, "In most formats, you cannot publish different content under this version number later."),
  ], remove), true);
}

/** @param {Json} repository @param {string} reference */
const deleteManifest = (repository, reference) =>
  send(`v2/${repository.repository}/manifests/${reference}`, { method: "DELETE" }).then(() => pageAbove(repository, {}));

/** @param {Json} repository @param {Json} subject */
export const tagDeletion = (repository, { tag, digest }) => dialogButton("Delete tag", async () => asking(
  h("p", {}, "Delete the tag ", code(`${repository.repository}:${tag}`), "? Other tags of its image stay. Without any, retention may delete the image."),
  async () => {
    const found = await get(`content/artifact?${new URLSearchParams({ stored: repository.repository, tag })}`);
    if (found.digest !== digest) throw new Error("Nothing was deleted: the tag has been pushed again. Reload the page.");
    return deleteManifest(repository, tag);
  },
), true);

/** @param {Json} repository @param {Json} subject */
export function manifestDeletion(repository, { digest, artifact_type: type }) {
  const kind = !type || /image|manifest\.list/.test(type) ? "image" : "artifact";
  return dialogButton(`Delete ${kind}`, async () => {
    const { tags, indexes, omissions, content } = await get(`content/artifact?${new URLSearchParams({ stored: repository.repository, digest })}`);
    return asking([
      h("p", {}, `Delete the ${kind} `, code(`${repository.repository}@${digest}`), tags.length > 0 ? ` with ${counted(tags.length, "tag")}?` : "? It has no tag."),
      tags.length > 0 && list(tags),
      content?.manifests.length > 0 && h("p", {}, "Its platforms stay, as images without a tag."),
      indexes.length > 0 && card("warn", "These indexes list it, and will be incomplete:", list(indexes)),
      omissions.map((/** @type {string} */ sentence) => h("p", { class: "faint" }, sentence)),
    ], () => deleteManifest(repository, digest));
  }, true);
}
