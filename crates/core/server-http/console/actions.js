// Chooses the buttons that the user's rights and the plugin's declaration allow. The core checks each call again.

import { get } from "./api.js";
import { promotion, snapshot } from "./copying.js";
import { fileDeletion, manifestDeletion, repositoryDeletion, tagDeletion, versionDeletion } from "./deleting.js";
import { code, failure, h, nodes } from "./dom.js";
import { isMirror, syncStatus } from "./sync.js";
import { isFetched } from "./templates.js";

/** @import { Content, Json } from "./dom.js" */

/** @param {Json} repository @param {Json} subject @returns {Content} */
export function actions(repository, subject) {
  if (!repository.may_copy && !repository.rights.includes("delete")) return null;
  const row = h("div", { class: "row actions" });
  buttons(repository, subject).catch(failure).then((content) => row.append(...nodes(content)));
  return row;
}

/** @param {Json} repository @param {Json} subject @returns {Promise<Content>} */
async function buttons(repository, subject) {
  const isWhole = !subject.name && !subject.package && !subject.digest && !subject.tag;
  if (!repository.plugin) {
    if (repository.is_snapshot) return isWhole && repositoryDeletion(repository);
    if (isWhole) return repository.rights.includes("administer") && repositoryDeletion(repository);
    return subject.digest && [subject.tag && tagDeletion(repository, subject), manifestDeletion(repository, subject)];
  }
  const declared = repository.presentation?.actions;
  if (!declared) return null;
  if (subject.name) return ofFile(repository, subject, declared);
  if (subject.version) return ofVersion(repository, subject, declared);
  return isWhole && [
    repository.may_copy && [declared.promote && promotion(repository, "everything", []), declared.snapshot && !repository.is_snapshot && snapshot(repository)],
    repository.rights.includes("delete") && (repository.is_snapshot ? declared.snapshot : declared.delete_repository) && repositoryDeletion(repository),
  ];
}

/** A mirror has what its upstream has. @param {Json} repository */
const mayDeleteIn = async (repository) =>
  repository.rights.includes("delete") && !repository.is_snapshot && !isMirror(await syncStatus(repository).catch(() => null));

/** @param {Json} repository @param {Json} file @param {Json} declared @returns {Promise<Content>} */
async function ofFile(repository, file, declared) {
  return !isFetched(file, declared) && [
    repository.may_copy && declared.promote === "file" && promotion(repository, code(file.name), [file.name]),
    declared.delete_file && (await mayDeleteIn(repository)) && fileDeletion(repository, file),
  ];
}

/** @param {Json} repository @param {Json} subject @param {Json} declared @returns {Promise<Content>} */
async function ofVersion(repository, subject, declared) {
  /** @type {Json[]} */
  const all = subject.files ?? (await filesOf(repository, subject));
  const files = all.filter((file) => !isFetched(file, declared));
  const names = declared.promote === "file" ? files.map(({ name }) => name) : [`${subject.package}@${subject.version}`];
  return files.length > 0 && [
    repository.may_copy && ["file", "version"].includes(declared.promote) && promotion(repository, code(`${subject.package} ${subject.version}`), names),
    (declared.delete_version ?? declared.delete_file) && (await mayDeleteIn(repository)) && versionDeletion(repository, subject, files),
  ];
}

/** @param {Json} repository @param {Json} subject */
async function filesOf({ repository }, { package: name, version }) {
  const files = [];
  for (let offset = 0; ; ) {
    const page = await get(`content/entries?${new URLSearchParams({ repository, view: "packages", package: name, version, sort: "name", offset: String(offset) })}`);
    files.push(...page.entries);
    if (page.is_partial || (page.next === null && files.length < page.total)) {
      throw new Error("Not all files of this version can be listed, so promote or delete it on the command line.");
    }
    if (page.next === null) return files;
    offset = page.next;
  }
}
