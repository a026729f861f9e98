// Says what a repository is: its URL, upstream, members, minimum age, guards and clean-up.

import { Refusal, get } from "./api.js";
import { manageIfOffered } from "./calls.js";
import { cleanUp, kept } from "./cleaning.js";
import { dialogButton } from "./dialog.js";
import { action, card, code, copy, h, link, nodes, shownName } from "./dom.js";
import { definitions } from "./facts.js";
import { clientUrl, offers } from "./formats.js";
import { fileBadge, isOfFile, resourcePath } from "./forms.js";
import { members } from "./group.js";
import { guardsOf } from "./guards.js";
import { counted } from "./listing.js";
import { MIRRORING, startSync } from "./mirroring.js";
import { tryUpstream } from "./settings.js";

/** @import { Content, Json } from "./dom.js" */

/** @type {[string, number][]} */
const UNITS = [["day", 86400], ["hour", 3600], ["minute", 60]];

/** @param {number} seconds */
function duration(seconds) {
  const [unit, length] = UNITS.find(([, one]) => seconds % one === 0) ?? ["second", 1];
  return counted(seconds / length, unit);
}

/** None for those who may not see it. @param {Json} session @param {string} name @returns {Promise<Json | null>} */
export async function resourceOf(session, name) {
  if (session.principal === "anonymous" && !session.may_observe) return null;
  return get(resourcePath("repository-settings", name)).catch((error) => {
    if (error instanceof Refusal && error.status >= 400 && error.status < 500) return null;
    throw error;
  });
}

/** Formats tell every reader. @param {Json} session @param {Json} about @returns {Promise<Json>} */
async function read(session, about) {
  if (!about.plugin) {
    const resource = await resourceOf(session, about.repository);
    return { upstream: resource?.upstream?.url, keep: resource && (resource.keep ?? {}), isOfFile: resource && isOfFile(resource) };
  }
  // To another plugin, these paths may mean anything.
  if (about.is_snapshot || !about.presentation?.sync) return {};
  const [answer, retention] = await Promise.all([manageIfOffered(about, "settings"), manageIfOffered(about, "retention")]);
  const keep = retention && offers(about.presentation.verbs, "keep") && (retention.keep ?? { versions: retention.keep_versions || undefined });
  const mirrors = MIRRORING.includes(about.plugin);
  // Before 0.4.0 such a plugin shows no settings, but the core reads them.
  const settings = answer?.settings ?? (mirrors ? { upstream: (await resourceOf(session, about.repository))?.upstream?.url } : {});
  const isMirror = mirrors && Boolean(settings.upstream);
  return { ...settings, isMirror, keep: !isMirror && keep };
}

/** @param {Json} about @param {Json} known @returns {Content} */
function describe(about, known) {
  const { upstream, keep } = known;
  const url = clientUrl(about);
  const mayChange = about.may_configure && !known.isOfFile;
  const trial = known.isMirror
    ? action("Sync now", `Copy what the upstream has into ${shownName(about.repository)}?`, () => startSync(about))
    : dialogButton("Try the upstream", () => tryUpstream(about.repository));
  return definitions([
    ["URL", [code(url), " ", copy(url)]],
    ["Upstream", upstream && [code(upstream), " ", known.isOfFile && fileBadge(), " ", about.may_configure && trial]],
    ["Time between syncs", known.isMirror && known.refresh_seconds > 0 && duration(known.refresh_seconds)],
    ["Members", known.includes && members(about, known.includes)],
    ["Uploads go to", known.upload_to],
    ["Reserved names", known.reserved?.join(", ")],
    ["Minimum age", known.minimum_age_seconds > 0 && duration(known.minimum_age_seconds)],
    ["Guards", known.guards],
    ["Clean-up", keep && [kept(keep), " ", mayChange && about.rights.includes("delete") && cleanUp(about, keep)]],
    ["Settings", mayChange && link(`settings/${about.repository}`, "Change the settings")],
  ]);
}

/** The rest of the page does not wait for a plugin. @param {Json} session @param {Json} about */
export function overview(session, about) {
  const box = card("overview", describe(about, {}));
  Promise.all([read(session, about), guardsOf(session, about.repository)]).then(
    ([known, guards]) => box.replaceChildren(...nodes(describe(about, { ...known, guards }))),
    (error) => box.append(h("p", { class: "faint" }, `Cannot read the settings: ${error.message}`)),
  );
  return box;
}
