// Shows the commands of a repository's clients: the main one on top, the others folded away.

import { core } from "./api.js";
import { command, h, link } from "./dom.js";
import { isMirror, syncStatus } from "./sync.js";
import { ENTER_TOKEN, offered } from "./templates.js";

/** @import { Content, Json } from "./dom.js" */
/** @import { Command } from "./templates.js" */

/** @param {Command} one @param {Json} repository */
function shown(one, { repository, rights }) {
  const scope = new URLSearchParams({ repositories: `${repository}/**`, rights: rights.includes("create") ? "pull, push" : "pull" });
  const note = one === ENTER_TOKEN ? [link(`tokens?${scope}`, "Create one"), " if you have none. Run the other commands in the same shell."] : one.note;
  return [h("p", {}, h("b", {}, one.title), " ", h("span", { class: "faint" }, note)), one.text && command(one.text)];
}

/** @param {Json} session @param {Json} repository
 * @param {Json} subject `{}`, `{package, version?, files?}`, `{name}` of a file, or `{tag?, digest, artifact_type, stored?}`
 * @returns {Content} */
export function commands(session, repository, subject) {
  const { setup, use, publish } = offered(core, session, repository, subject);
  if (use.length + publish.length === 0) return null;
  const step = (/** @type {Command} */ one) => shown(one, repository);
  /** @param {string} title @param {Command[]} steps */
  const folded = (title, steps) => steps.length > 0 && h("details", {}, h("summary", {}, title), steps.map(step));
  // Without its set-up, a client may install a public package of the same name.
  const needsSetup = setup.some((one) => one.step === "setup");
  const publishing = folded("Publish", publish);
  if (publishing && use.length > 0) {
    // Mirrors and caches of images take no uploads. If that cannot be told, the commands stay.
    syncStatus(repository).then((status) => (repository.plugin ? isMirror(status) : status) && publishing.remove(), () => {});
  }
  const content = use.length > 0
    ? [needsSetup ? [folded("First set up your client, once", setup), step(use[0])] : [step(use[0]), folded("Log in first", setup)], folded("Other commands", use.slice(1)), publishing]
    : [...setup, ...publish].map(step);
  return h("section", { class: "commands", "aria-label": "Commands" }, content);
}
