// The teams that a user sees, and their role in each. This only chooses buttons: the core checks each call.

import { get } from "./api.js";

/** @import { Json } from "./dom.js" */

export const ROLES = [
  ["reader", "reader: pulls"], ["developer", "developer: also publishes"],
  ["maintainer", "maintainer: also deletes and configures"], ["owner", "owner: also manages members and webhooks"],
];

/** @param {Json} session @returns {Promise<Json[]>} */
export const teamsOf = async (session) => (session.principal === "anonymous" && !session.may_observe ? [] : (await get("teams")).teams);

/** @param {Json} session @param {Json} team */
export function roleIn({ principal, groups }, { members }) {
  const own = [principal, "authenticated", ...groups.map((/** @type {string} */ group) => `group/${group}`)].map((name) => members[name]);
  return ROLES.findLast(([role]) => own.includes(role))?.[0];
}

/** @param {Json} session @param {Json} team */
export const mayManage = (session, team) => session.may_administer || (!session.access_token && roleIn(session, team) === "owner");

/** A plain name is that of an account. @param {string} name */
export const principalOf = (name) => (name.includes("/") || ["authenticated", "anonymous"].includes(name) ? name : `user/${name}`);

/** Without a team, a rule may give the right. @param {Json} session @returns {Promise<boolean>} */
export async function mayConfigureAny(session) {
  if (session.may_administer || session.principal === "anonymous") return session.may_administer;
  const roles = (await teamsOf(session)).flatMap((team) => roleIn(session, team) ?? []);
  return roles.length > 0 ? roles.some((role) => ["maintainer", "owner"].includes(role)) : (await get("content/formats")).may_create;
}
