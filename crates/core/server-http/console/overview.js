// Says what a repository is: its URL, upstream, members, groups, minimum age, guards and clean-up.

import { formatSettings, resourceOf } from "./about.js";
import { manageIfOffered } from "./calls.js";
import { cleanUp, kept } from "./cleaning.js";
import { deletedLink } from "./deleted.js";
import { dialogButton } from "./dialog.js";
import { action, card, code, copy, h, link, messageOf, omitted, section, shownName } from "./dom.js";
import { definitions } from "./facts.js";
import { clientUrl, offers } from "./formats.js";
import { groupLinks, members } from "./group.js";
import { guardsOf } from "./guards.js";
import { startSync } from "./mirroring.js";
import { tryUpstream } from "./settings.js";
import { duration } from "./units.js";

/** @import { Content } from "./dom.js" */
/** @import { ContentGroup, KeepRule, Session } from "./types/openapi.d.ts" */
/** @import { Repository, Retention, Settings } from "./types/plugins.d.ts" */

/** What the user may see of the settings. Without `keep`, there can be no clean-up.
 * @typedef {Settings & { keep?: KeepRule, error?: string }} Known */

/** The line above the list. It leads to the rest, which a long list pushes far down.
 * @param {Repository} about @param {boolean} hasRest */
export function address(about, hasRest) {
  const url = clientUrl(about);
  // The fragment of the URL names the page, so this link only scrolls.
  const click = (/** @type {Event} */ event) => {
    event.preventDefault();
    const below = /** @type {HTMLElement | null} */ (document.querySelector("main > h2"));
    below?.setAttribute("tabindex", "-1");
    below?.focus({ preventScroll: true });
    below?.scrollIntoView();
  };
  return h(
    "p",
    { class: "address" },
    h("span", {}, code(url), " ", copy(url)),
    hasRest && h("a", { href: location.hash, click }, "Set-up and details"),
    about.rights.includes("delete") && !about.is_snapshot && deletedLink(about.repository),
  );
}

/** @param {Session} session @param {Repository} about @param {Promise<ContentGroup[]>} [groups] Those that serve it.
 * @param {string} [guarded] The name of its guard, which for a prefix is a pattern. @returns {Promise<Content>} */
export async function overview(session, about, groups, guarded = about.repository) {
  /** @type {Promise<Known>} */
  const reading = about.plugin ? ofPlugin(about) : ofImages(session, about);
  const [known, guards, serving] = await Promise.all([
    reading.catch((error) => /** @type {Known} */ ({ error: messageOf(error) })),
    guardsOf(session, about.repository).catch((error) => `Cannot read them: ${messageOf(error)}`),
    groups,
  ]);
  const { upstream, keep, refresh_seconds: pause, minimum_age_seconds: age } = known;
  const mayGuard = about.may_configure && offers(about.presentation?.verbs, "guard");
  const facts = definitions([
    ["Upstream", upstream && [code(upstream), " ", about.may_configure && trial(about)]],
    ["Time between syncs", about.source === "mirror" && anyDuration(pause)],
    ["Members", known.includes && members(about, known.includes)],
    ["Uploads go to", known.upload_to],
    ["In groups", serving && groupLinks(serving)],
    ["Reserved names", known.reserved?.join(", ")],
    ["Minimum age", anyDuration(age)],
    [
      "Guards",
      (guards || mayGuard) && [
        guards,
        mayGuard && h("div", {}, link(`guard/${guarded}`, "Guard and refused downloads")),
      ],
    ],
    [
      "Clean-up",
      keep && [kept(keep), " ", about.may_configure && about.rights.includes("delete") && cleanUp(about, keep)],
    ],
    ["Settings", about.may_configure && link(`settings/${about.repository}`, "Change the settings")],
  ]);
  if (!facts && !known.error) return null;
  const box = card("overview", facts, known.error && omitted(`Cannot read the settings: ${known.error}`));
  return section("About this repository", box);
}

/** @param {Repository} about */
const trial = (about) =>
  about.source === "mirror"
    ? action("Sync now", `Copy what the upstream has into ${shownName(about.repository)}?`, () => startSync(about))
    : dialogButton("Try the upstream", () => tryUpstream(about.repository));

/** @param {number | null | undefined} seconds */
const anyDuration = (seconds) => (seconds ? duration(seconds) : null);

/** @param {Session} session @param {Repository} about @returns {Promise<Known>} */
async function ofImages(session, about) {
  const resource = await resourceOf(session, about.repository);
  if (!resource) return {};
  const { includes, upload_to: uploadTo, reserved } = /** @type {Settings} */ (resource.settings ?? {});
  // Neither a snapshot nor a group has anything that a clean-up could delete.
  const isCleaned = !about.is_snapshot && about.source !== "group";
  return {
    upstream: resource.upstream?.url,
    includes,
    upload_to: uploadTo,
    reserved,
    keep: isCleaned ? (resource.keep ?? {}) : undefined,
  };
}

/** Formats tell every reader. @param {Repository} about @returns {Promise<Known>} */
async function ofPlugin(about) {
  if (about.source === "mirror") return (await formatSettings(about)) ?? {};
  const [settings, keep] = await Promise.all([formatSettings(about), retentionOf(about)]);
  return { ...settings, keep };
}

/** @param {Repository} about @returns {Promise<KeepRule | undefined>} */
async function retentionOf(about) {
  // To another plugin, this path may mean anything.
  if (about.is_snapshot || !about.presentation?.sync || !offers(about.presentation.verbs, "keep")) return undefined;
  const answer = /** @type {Retention | null} */ (await manageIfOffered(about, "retention"));
  if (!answer) return undefined;
  return answer.keep ?? { versions: answer.keep_versions || undefined };
}
