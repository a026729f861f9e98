// Shows the commands of a repository's clients: the main one on top, the others folded away.

import { core, get } from "./api.js";
import { code, command, h, later, link, save } from "./dom.js";
import { trusting } from "./formats.js";
import { isMirror, syncStatus } from "./sync.js";
import { ENTER_TOKEN, TOKEN_IN_FILE, offered } from "./templates.js";

/** @import { Content, Json } from "./dom.js" */
/** @import { Command } from "./templates.js" */

/** One token for all formats, since `.netrc` has one login for a whole host, and a group needs rights on its members. */
const newToken = () => link(`tokens?${new URLSearchParams({ repositories: "artifacts/**", rights: "pull, push" })}`, "Create one");

/** @param {Command} one */
function step(one) {
  const note = one === ENTER_TOKEN ? [newToken(), " if you have none. Run the other commands in the same shell."] : one.note;
  return [h("p", {}, h("b", {}, one.title), one.file && [" in ", code(one.file)], " ", h("span", { class: "faint" }, note)), one.text && command(one.text)];
}

/** @param {string} pem @param {Json} repository */
function certificate(pem, repository) {
  const click = () => save(new Blob([pem]), "tls.pem");
  return h("p", {}, h("button", { type: "button", click }, "Download the certificate"), " ", h("span", { class: "faint" }, `Clients need it unless your system trusts this registry. By hand, ${trusting(repository)}.`));
}

/** The command that writes the settings, and then the same by hand. @param {Json} session @param {Json} repository @param {Command[]} steps @returns {Content} */
function settingUp(session, repository, steps) {
  if (steps.length === 0) return null;
  const served = core.protocol === "https:" ? get("certificate").then(({ pem }) => pem, () => null) : Promise.resolve(null);
  const trust = later(served.then((pem) => pem && certificate(pem, repository)));
  const [first, ...rest] = steps;
  if (!first.text.startsWith("gossamer setup ")) return [trust, steps.map(step)];
  const user = session.principal.match(/^user\/([\w.@+-]+)$/)?.[1];
  const who = user ? `--user ${user}` : session.principal.startsWith("oidc/") ? "--sso" : "--token-file FILE";
  const login = (/** @type {unknown} */ pem) => step({ title: "Log in", step: "login", text: `gossamer login ${core.href.slice(0, -1)} ${who}${pem ? " --ca tls.pem" : ""}` });
  const needsToken = rest.some(({ text }) => text.includes(TOKEN_IN_FILE));
  return [
    trust, session.principal !== "anonymous" && later(served.then(login)), step(first),
    rest.length > 0 && h("p", { class: "divider" }, h("b", {}, "Or by hand. "), needsToken && [code(TOKEN_IN_FILE), " is an access token. ", newToken(), ", use it for all repositories, and let nobody else read its file."]),
    rest.map(step),
  ];
}

/** @param {Json} session @param {Json} repository
 * @param {Json} subject `{}`, `{package, version?, files?}`, `{name}` of a file, or `{tag?, digest, artifact_type, stored?}`
 * @returns {Content} */
export function commands(session, repository, subject) {
  const { setup, use, publish } = offered(core, session, repository, subject);
  if (use.length + publish.length === 0) return null;
  /** @param {string} title @param {Command[]} steps @param {Content} content */
  const folded = (title, steps, content = steps.map(step)) => steps.length > 0 && h("details", {}, h("summary", {}, title), content);
  // Without its set-up, a client may install a public package of the same name.
  const needsSetup = setup.some((one) => one.step === "setup");
  const publishing = folded("Publish", publish);
  if (publishing && use.length > 0) {
    // Mirrors and caches of images take no uploads. If that cannot be told, the commands stay.
    syncStatus(repository).then((status) => (repository.plugin ? isMirror(status) : status) && publishing.remove(), () => {});
  }
  // The lines for several build tools are equals.
  const open = use.filter((one, position) => position === 0 || one.file);
  const preparing = settingUp(session, repository, setup);
  const main = needsSetup ? [folded("First set up your client, once", setup, preparing), open.map(step)] : [open.map(step), folded("Log in first", setup, preparing)];
  const content = use.length > 0 ? [main, folded("Other commands", use.filter((one) => !open.includes(one))), publishing] : [preparing, publish.map(step)];
  return h("section", { class: "commands", "aria-label": "Commands" }, content);
}
