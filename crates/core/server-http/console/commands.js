// Shows the commands of a repository's clients: the main one on top, the others folded away.

import { core, get } from "./api.js";
import { DESTINATIONS } from "./destinations.js";
import { code, command, faint, h, link, omitted, save } from "./dom.js";
import { trusting } from "./formats.js";
import { ENTER_TOKEN, TOKEN_IN_FILE, offered } from "./templates.js";

/** @import { Content } from "./dom.js" */
/** @import { Subject } from "./templates.js" */
/** @import { Session } from "./types/openapi.d.ts" */
/** @import { Command, Repository } from "./types/plugins.d.ts" */

/** @param {Session} session @param {Repository} repository @param {Subject} subject @returns {Promise<Content>} */
export async function commands(session, repository, subject) {
  const { setup, use, publish } = offered(core, session, repository, subject);
  if (use.length + publish.length === 0) return null;
  const preparing = await settingUp(session, repository, setup);
  /** @param {...Content} content */
  const all = (...content) => h("section", { class: "commands", "aria-label": "Commands" }, content);
  if (use.length === 0) return all(preparing, publish.map(step));
  // The lines for several build tools are equals.
  const open = use.filter((one, position) => position === 0 || one.file);
  // Without its set-up, a client may install a public package of the same name.
  const needsSetup = setup.some((one) => one.step === "setup");
  return all(
    open.map(step),
    folded(needsSetup ? "First set up your client, once" : "Log in first", setup, preparing, needsSetup),
    folded(
      "Other commands",
      use.filter((one) => !open.includes(one)),
    ),
    folded("Publish", publish, [
      DESTINATIONS.has(repository.plugin) && omitted("In the browser, choose “Upload” on the repository's page."),
      publish.map(step),
    ]),
  );
}

/** @param {string} title @param {Command[]} steps @param {Content} [content] @param {boolean} [isNeeded] */
const folded = (title, steps, content = steps.map(step), isNeeded = false) =>
  steps.length > 0 && h("details", { class: isNeeded && "needed" }, h("summary", {}, title), content);

/**
 * One token for all formats, since `.netrc` has one login for a whole host, and a group needs rights on its members.
 */
const newToken = () =>
  link(`tokens?${new URLSearchParams({ repositories: "artifacts/**", rights: "pull, push" })}`, "Create one");

/** @param {Command} one */
function step(one) {
  const note =
    one === ENTER_TOKEN ? [newToken(), " if you have none. Run the other commands in the same shell."] : one.note;
  return [
    h("p", {}, h("b", {}, one.title), one.file && [" in ", code(one.file)], " ", faint(note)),
    one.text && command(one.text),
  ];
}

/** The settings by hand come first, since most users do not have the program that writes them.
 * @param {Session} session @param {Repository} repository @param {Command[]} steps @returns {Promise<Content>} */
async function settingUp(session, repository, steps) {
  if (steps.length === 0) return null;
  const served = core.protocol === "https:" ? await get("certificate").catch(() => null) : null;
  const trust = served?.pem && certificate(served.pem, repository);
  const [first, ...byHand] = steps;
  if (!first.text.startsWith("gossamer setup ")) return [trust, steps.map(step)];
  const needsToken = byHand.some(({ text }) => text.includes(TOKEN_IN_FILE));
  return [
    trust,
    needsToken &&
      h(
        "p",
        {},
        code(TOKEN_IN_FILE),
        " is an access token. ",
        newToken(),
        ", use it for all repositories, and let nobody else read its file.",
      ),
    byHand.map(step),
    byHand.length > 0 &&
      h("p", { class: "divider" }, h("b", {}, "Or, if you have the program ", code("gossamer"), ":")),
    session.principal !== "anonymous" && step(logIn(session, Boolean(trust))),
    step(first),
  ];
}

/** @param {Session} session @param {boolean} needsCertificate @returns {Command} */
function logIn({ principal }, needsCertificate) {
  const user = principal.match(/^(?:user|ldap\/[\w-]+)\/([\w.@+-]+)$/)?.[1];
  const withoutName = principal.startsWith("oidc/") ? "--sso" : "--token-file FILE";
  const words = ["gossamer login", core.href.slice(0, -1), user ? `--user ${user}` : withoutName];
  if (needsCertificate) words.push("--ca tls.pem");
  return { title: "Log in", step: "login", text: words.join(" ") };
}

/** @param {string} pem @param {Repository} repository */
function certificate(pem, repository) {
  const click = () => save(new Blob([pem]), "tls.pem");
  const advice = `Clients need it unless your system trusts this registry. By hand, ${trusting(repository)}.`;
  return h("p", {}, h("button", { type: "button", click }, "Download the certificate"), " ", faint(advice));
}
