// The user's access tokens; for operators, those of all people and robots.

import { inWords } from "./advice.js";
import { get, post, remove } from "./api.js";
import { action, badge, card, command, empty, failure, form, h, nodes, path, table, when } from "./dom.js";
import { input, suggestingSeveral, typed, words } from "./forms.js";
import { repositoryPatterns, rightNames } from "./suggestions.js";
import { DAY_SECONDS } from "./units.js";

/** @import { View } from "./dom.js" */
/** @import { AccessToken, Session } from "./types/openapi.d.ts" */

/** @param {string} [owner] By default the user, and `*` for all. @param {string} [after] @returns {Promise<AccessToken[]>} */
export async function allTokens(owner, after) {
  const { tokens, next } = await get("access-tokens", { owner, after });
  return next ? [...tokens, ...(await allTokens(owner, next))] : tokens;
}

/** An access token can neither list its owner's others nor create one. @param {Session} session */
export const mayListTokens = (session) =>
  session.may_observe || (session.principal !== "anonymous" && !session.access_token);

/** In seconds. None for the core's default. @param {URLSearchParams} values */
export const lifetime = (values) => (values.has("days") ? Number(values.get("days")) * DAY_SECONDS : null);

/** @param {AccessToken[]} all @param {(token: AccessToken) => boolean} mayRevoke */
export function tokenTable(all, mayRevoke) {
  /** @param {AccessToken} token */
  const revoke = ({ id, name, owner }) =>
    action("Revoke", `Revoke the token ${name} of ${owner}?`, () => remove("access-tokens/{id}", { id }));
  /** @param {AccessToken} token */
  const row = (token) => [
    h("span", { class: "name" }, token.name),
    path(token.owner),
    token.rights.join(", "),
    path(token.repositories.join(", ")),
    token.ended ? [badge("ended"), ` ${inWords(token.ended)}`] : when(token.expires),
    [when(token.last_used) ?? "never", token.warning && ` (${inWords(token.warning)})`],
    mayRevoke(token) && revoke(token),
  ];
  const rows = all.toSorted((one, other) => other.created - one.created).map(row);
  const head = ["Name", "Owner", "Rights", "Repositories", "Expires", "Last used", "End"];
  return table(head, rows, empty("There is no token yet."));
}

/** @param {Session} session */
async function list(session) {
  /** @param {AccessToken} token */
  const mayRevoke = ({ id, owner }) =>
    session.may_administer || (session.access_token ? id === session.access_token.id : owner === session.principal);
  return tokenTable(await allTokens(session.may_observe ? "*" : undefined), mayRevoke);
}

/** @param {string} repository */
const exists = (repository) => get("content/repository", { repository }).then(Boolean, () => false);

/** Pages say `maven/team`, which in a token means an image. @param {string} pattern @param {Set<string>} warned */
async function warnOfShortName(pattern, warned) {
  if (warned.has(pattern)) return;
  const name = pattern.replace(/\/\*+$/, "");
  if (/^(?!artifacts\/)[^*]+\/[^*]+$/.test(name) && (await exists(`artifacts/${name}`)) && !(await exists(name))) {
    warned.add(pattern);
    throw new Error(
      `In a token, ${pattern} means images. For the plugin's repository, write artifacts/${name}/**. For images, press Create again.`,
    );
  }
}

/** @param {Session} session @param {URLSearchParams} query What a link has filled in. */
function fields(session, query) {
  const isVisitor = session.principal === "anonymous";
  const repositories = suggestingSeveral(
    "Repositories",
    { name: "repositories", value: query.get("repositories"), placeholder: "team/**, artifacts/yum/el9/**" },
    repositoryPatterns(session),
  );
  repositories.classList.add("wide");
  return [
    input("Name", { name: "name", required: "", autofocus: "" }),
    repositories,
    suggestingSeveral(
      "Rights",
      { name: "rights", value: query.get("rights"), required: "", placeholder: "pull, push, delete" },
      rightNames(session),
    ),
    input("Days", { name: "days", type: "number", min: 1, placeholder: 90 }),
    session.may_administer &&
      input(isVisitor ? "Robot" : "Robot (empty for yourself)", { name: "robot", required: isVisitor }),
    h("button", { type: "submit" }, "Create"),
  ];
}

/** @param {View} view */
export async function tokens({ session, query }) {
  const mayCreate = !session.access_token && (session.principal !== "anonymous" || session.may_administer);
  const said = h("div", { "aria-live": "polite" });
  const listed = h("div", {}, await list(session));
  /** @type {Set<string>} */
  const warned = new Set();
  /** @param {URLSearchParams} values */
  const create = async (values) => {
    const repositories = words(values, "repositories");
    for (const pattern of repositories) await warnOfShortName(pattern, warned);
    const { name, token } = await post("access-tokens", {
      name: typed(values, "name") ?? "",
      robot: typed(values, "robot"),
      repositories,
      rights: words(values, "rights"),
      ttl_seconds: lifetime(values),
    });
    said.replaceChildren(card("good", `Copy the token ${name} now: it cannot be shown again.`), command(token ?? ""));
    listed.replaceChildren(...nodes(await list(session).catch(failure)));
  };
  /** @param {URLSearchParams} values */
  const submit = (values) => create(values).catch((error) => said.replaceChildren(failure(error)));
  const explanation = "A token works as the password of any user name, and allows no more than its owner may do.";
  return [
    h("h1", {}, "Access tokens"),
    h("p", { class: "faint" }, explanation),
    mayCreate && form({}, submit, fields(session, query)),
    said,
    listed,
  ];
}
