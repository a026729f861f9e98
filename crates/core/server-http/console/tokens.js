// The user's access tokens; for operators, those of all people and robots.

import { get, post, remove } from "./api.js";
import { action, badge, card, command, empty, failure, field, form, h, nodes, path, table, when } from "./dom.js";
import { words } from "./forms.js";

/** @import { Json, View } from "./dom.js" */

export const DAY_SECONDS = 86400;

/** @param {Record<string, string>} query @returns {Promise<Json[]>} */
export async function allTokens(query) {
  const { tokens, next } = await get(`access-tokens?${new URLSearchParams(query)}`);
  return next ? [...tokens, ...(await allTokens({ ...query, after: next }))] : tokens;
}

/** An access token can neither list its owner's others nor create one. @param {Json} session */
export const mayListTokens = (session) => session.may_observe || (session.principal !== "anonymous" && !session.access_token);

/** @param {Json} session */
const list = async (session) =>
  tokenTable(await allTokens(session.may_observe ? { owner: "*" } : {}), (owner) => session.may_administer || owner === session.principal);

/** @param {Json[]} all @param {(owner: string) => boolean} mayRevoke */
export function tokenTable(all, mayRevoke) {
  /** @param {Json} token */
  const row = ({ id, name, owner, rights, repositories, expires, last_used, ended }) => [
    h("span", { class: "name" }, name), path(owner), rights.join(", "), path(repositories.join(", ")),
    ended ? [badge("ended"), ` ${ended}`] : when(expires), when(last_used) ?? "never",
    mayRevoke(owner) && action("Revoke", `Revoke the token ${name} of ${owner}?`, () => remove(`access-tokens/${id}`)),
  ];
  const rows = all.toSorted((one, other) => other.created - one.created).map(row);
  return table(["Name", "Owner", "Rights", "Repositories", "Expires", "Last used", "End"], rows, empty("There is no token yet."));
}

/** Pages say `maven/team`, which in a token means an image. @param {string} pattern @param {Set<string>} warned */
async function warnOfShortName(pattern, warned) {
  if (warned.has(pattern)) return;
  const name = pattern.replace(/\/\*+$/, "");
  const exists = (/** @type {string} */ repository) => get(`content/repository?${new URLSearchParams({ repository })}`).then(() => true, () => false);
  if (/^(?!artifacts\/)[^*]+\/[^*]+$/.test(name) && (await exists(`artifacts/${name}`)) && !(await exists(name))) {
    warned.add(pattern);
    throw new Error(`In a token, ${pattern} means images. For the plugin's repository, write artifacts/${name}/**. For images, press Create again.`);
  }
}

/** @param {View} view */
export async function tokens({ session, query }) {
  const isVisitor = session.principal === "anonymous";
  const mayCreate = !session.access_token && (!isVisitor || session.may_administer);
  const said = h("div", { "aria-live": "polite" });
  const listed = h("div", {}, await list(session));
  const warned = new Set();
  /** @param {URLSearchParams} values */
  const create = async (values) => {
    for (const pattern of words(values, "repositories")) await warnOfShortName(pattern, warned);
    const { token } = await post("access-tokens", {
      name: values.get("name"), robot: values.get("robot"), repositories: words(values, "repositories"), rights: words(values, "rights"),
      ttl_seconds: values.has("days") ? Number(values.get("days")) * DAY_SECONDS : null,
    });
    said.replaceChildren(card("good", `Copy the token ${values.get("name")} now: it cannot be shown again.`), command(token));
    listed.replaceChildren(...nodes(await list(session).catch(failure)));
  };
  return [
    h("h1", {}, "Access tokens"),
    h("p", { class: "faint" }, "A token works as the password of any user name, and allows no more than its owner may do."),
    mayCreate && form({}, (values) => create(values).catch((error) => said.replaceChildren(failure(error))),
      field("Name", { name: "name", required: "", autofocus: "" }),
      field("Repositories", { name: "repositories", value: query.get("repositories"), placeholder: "team/**, artifacts/yum/el9/**" }, true),
      field("Rights", { name: "rights", value: query.get("rights"), required: "", placeholder: "pull, push, delete" }),
      field("Days", { name: "days", type: "number", min: 1, placeholder: 90 }),
      session.may_administer && field(isVisitor ? "Robot" : "Robot (empty for yourself)", { name: "robot", required: isVisitor }),
      h("button", { type: "submit" }, "Create")),
    said, listed,
  ];
}
