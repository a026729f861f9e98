// The teams that a user sees, and what they may do in each. This only chooses buttons: the core checks each call.

import { get } from "./api.js";

/** @import { Session, TeamResource } from "./types/openapi.d.ts" */

/** @param {Session} session @returns {Promise<TeamResource[]>} */
export async function teamsOf(session) {
  if (!session.may_observe && Object.keys(session.roles).length === 0) return [];
  return (await get("teams")).teams ?? [];
}

/** @param {Session} session @param {string} team @returns {string | undefined} */
export const roleOf = ({ roles }, team) => (Object.hasOwn(roles, team) ? roles[team] : undefined);

/** Whether the user may change the team's members, webhooks and guard. @param {Session} session @param {string} team */
export const mayManage = (session, team) => session.may_administer || roleOf(session, team) === "owner";

/** The names of the teams in which the user has the role `owner`. @param {Session} session */
export const ownedTeams = ({ roles }) => Object.keys(roles).filter((team) => roles[team] === "owner");

/** A plain name is that of an account. @param {string} name */
export const principalOf = (name) =>
  name.includes("/") || ["authenticated", "anonymous"].includes(name) ? name : `user/${name}`;
