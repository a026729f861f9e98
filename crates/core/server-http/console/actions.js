// Chooses the buttons that the user's rights and the plugin's declaration allow. The core checks each call again.

import { promotion, snapshot } from "./copying.js";
import {
  fileDeletion,
  manifestDeletion,
  ownEntries,
  packageDeletion,
  repositoryDeletion,
  tagDeletion,
  versionDeletion,
} from "./deleting.js";
import { code } from "./dom.js";
import { readEntries } from "./entries.js";
import { offers } from "./formats.js";
import { isFetched } from "./templates.js";

/** @import { Release } from "./deleting.js" */
/** @import { Content } from "./dom.js" */
/** @import { StoredFile, Subject } from "./templates.js" */
/** @import { ContentEntries } from "./types/openapi.d.ts" */
/** @import { Repository } from "./types/plugins.d.ts" */

/** A mirror has what its upstream has. @param {Repository} about */
const mayDeleteIn = ({ rights, is_snapshot: isSnapshot, source, presentation }) =>
  rights.includes("delete") && !isSnapshot && source !== "mirror" && offers(presentation?.verbs, "delete");

/** @param {Repository} about */
function mayDeleteVersions(about) {
  const declared = about.presentation?.actions;
  return mayDeleteIn(about) && Boolean(declared?.delete_version ?? declared?.delete_file);
}

/** @param {Repository} about @param {"promote" | "snapshot"} verb */
const mayCopy = ({ may_copy: mayCreate, presentation }, verb) =>
  mayCreate && Boolean(presentation?.actions[verb]) && offers(presentation?.verbs, verb);

/** @param {Repository} about @param {ContentEntries | null} whole A page of its whole list, if one is at hand.
 * @param {Promise<unknown[]>} groups Those that include it. @returns {Promise<Content>} */
export async function repositoryActions(about, whole, groups) {
  const mayDelete = about.rights.includes("delete");
  if (!about.plugin)
    return mayDelete && (about.is_snapshot || about.rights.includes("administer")) && repositoryDeletion(about);
  const declared = about.presentation?.actions;
  // A copy takes nothing from a group's members, so it needs content of the group's own.
  const isGroup = about.source === "group";
  const own = isGroup && about.may_copy ? await readEntries({ ...about, source: "own" }, { view: "packages" }) : whole;
  const hasContent = !own || own.total + own.others > 0;
  const isOnlyFetched = about.source === "cache" && own?.next === null && own.entries.every((one) => one.is_fetched);
  // The core keeps a repository for as long as a group includes it.
  const isDeletable = mayDelete && (await groups).length === 0;
  return [
    hasContent && !isOnlyFetched && mayCopy(about, "promote") && promotion(about, "everything", []),
    hasContent && mayCopy(about, "snapshot") && !about.is_snapshot && snapshot(about),
    isDeletable && (about.is_snapshot ? declared?.snapshot : declared?.delete_repository) && repositoryDeletion(about),
  ];
}

/** @param {Repository} about @param {string} name @param {boolean} hasOwnVersions @returns {Content} */
export const packageActions = (about, name, hasOwnVersions) =>
  hasOwnVersions && mayDeleteVersions(about) && packageDeletion(about, name);

/**
 * @param {Repository} about
 * @param {Release} release
 * @param {ContentEntries | null} whole All its files, if they are at hand.
 * @returns {Promise<Content>}
 */
export async function versionActions(about, release, whole) {
  const promotes = mayCopy(about, "promote") && about.presentation?.actions.promote;
  if (!promotes && !mayDeleteVersions(about)) return null;
  const files = whole?.entries.filter((file) => !file.is_fetched) ?? (await ownEntries(about, release));
  if (files.length === 0) return null;
  const what = code(`${release.package} ${release.version}`);
  return [
    promotes === "file" &&
      promotion(
        about,
        what,
        files.map(({ name }) => name),
      ),
    promotes === "version" && promotion(about, what, [`${release.package}@${release.version}`]),
    mayDeleteVersions(about) && versionDeletion(about, release),
  ];
}

/** @param {Repository} about @param {Subject & StoredFile} file @returns {Content} */
export function fileActions(about, file) {
  const declared = about.presentation?.actions;
  if (!declared || isFetched(file, declared)) return null;
  return [
    mayCopy(about, "promote") && declared.promote === "file" && promotion(about, code(file.name), [file.name]),
    declared.delete_file && mayDeleteIn(about) && fileDeletion(about, file),
  ];
}

/** @param {Repository} about @param {Subject} image @returns {Content} */
export function imageActions(about, { tag, digest, artifact_type: type }) {
  if (about.plugin || !digest || !mayDeleteIn(about)) return null;
  return [tag && tagDeletion(about, tag, digest), manifestDeletion(about, digest, type)];
}
