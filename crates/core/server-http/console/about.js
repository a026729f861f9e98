// What the core and a repository's plugin say about the repository as a whole.

import { Refusal, get } from "./api.js";
import { manageIfOffered } from "./calls.js";

/** @import { Session } from "./types/openapi.d.ts" */
/** @import { Repository, Settings } from "./types/plugins.d.ts" */

/** Several parts of a page want them, and share their `about`. @type {WeakMap<Repository, Promise<Settings | null>>} */
const settings = new WeakMap();

/** @param {string} repository */
export async function aboutRepository(repository) {
  const about = /** @type {Repository} */ (await get("content/repository", { repository }));
  if (about.presentation && about.team && about.may_copy && !about.may_configure) {
    const session = await get("session");
    // In a team, promoting takes a maintainer.
    if (about.team in session.roles && !session.may_configure) about.presentation.actions.promote = null;
  }
  return about;
}

/** Stands in for the core's answer where a name of images has stored nothing.
 * @param {string} repository @param {Partial<Repository>} known @returns {Repository} */
export const withoutImages = (repository, known) => ({
  repository,
  plugin: null,
  label: "OCI",
  presentation: null,
  is_public: false,
  is_snapshot: false,
  is_unfinished: false,
  may_configure: false,
  may_copy: false,
  rights: [],
  source: null,
  team: null,
  ...known,
});

/** The stored settings. Null for those who may not see them. @param {Session} session @param {string} name */
export async function resourceOf(session, name) {
  if (session.principal === "anonymous" && !session.may_observe) return null;
  return get("repository-settings/{name}", { name }).catch((error) => {
    if (error instanceof Refusal && error.status >= 400 && error.status < 500) return null;
    throw error;
  });
}

/** The settings that a format tells every reader. @param {Repository} about @returns {Promise<Settings | null>} */
export function formatSettings(about) {
  const answer = settings.get(about) ?? askForSettings(about);
  settings.set(about, answer);
  return answer;
}

/** @param {Repository} about */
async function askForSettings(about) {
  // To another plugin, this path may mean anything.
  if (about.is_snapshot || !about.presentation?.sync) return null;
  const answer = /** @type {{ settings?: Settings } | null} */ (await manageIfOffered(about, "settings"));
  return answer?.settings ?? null;
}

/** The repository that stores what this user uploads here. Null if an upload must fail, or the plugin does not answer.
 * @param {Repository} about @returns {Promise<Repository | null>} */
export async function uploadTarget(about) {
  const isCacheOfImages = !about.plugin && about.source === "cache";
  if (about.is_snapshot || about.source === "mirror" || isCacheOfImages) return null;
  try {
    const member = about.source === "group" && (await formatSettings(about))?.upload_to;
    const target = member ? await aboutRepository(`artifacts/${member}`) : about;
    return target.rights.includes("create") ? target : null;
  } catch {
    return null;
  }
}

/** The pattern that matches only this name. @param {string} name */
export const literal = (name) => name.replace(/[*?[]/g, "[$&]");
