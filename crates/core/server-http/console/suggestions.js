// The names that fields suggest. No source asks the core for a list that the user may not read.

import { get } from "./api.js";
import { shownName } from "./dom.js";
import { teamsOf } from "./roles.js";

/** @import { RepositorySummary, Session } from "./types/openapi.d.ts" */

/** Gets what the user has typed of a name. It may return names that do not have that text.
 * @typedef {(begun: string) => Promise<string[]>} Source */

/** @param {string[]} names @returns {Source} */
export const fixed = (names) => async () => names;

/** Reads its names once, when they are first needed. @param {() => Promise<string[]>} read @returns {Source} */
function lazy(read) {
  /** @type {Promise<string[]> | undefined} */
  let names;
  return () => (names ??= read().then((all) => [...new Set(all)]));
}

// === repositories ===

/** @param {string} filter @param {string} [team] */
const repositories = async (filter, team) =>
  (await get("content/repositories", { filter, team, sort: "name", prefixes: true })).repositories;

/**
 * As pages show them, such as `npm/shop`. Only for users who may browse.
 * @param {string | null} [plugin] Keeps only those of this format, or with null or an empty text only images.
 * @returns {Source}
 */
export const repositoryNames = (plugin) => async (begun) => {
  const found = await repositories(plugin ? `${plugin}/ ${begun}` : begun);
  const wanted = found.filter((one) => plugin === undefined || one.plugin === (plugin || null));
  return wanted.map((one) => shownName(one.repository));
};

/** @param {Session} session @param {string} [plugin] */
export const visibleRepositories = (session, plugin) => (session.may_browse ? repositoryNames(plugin) : fixed([]));

/** @param {Session} session @param {() => string | undefined} team Whose they must be. @returns {Source} */
export const repositoriesOfTeam = (session, team) => async (begun) =>
  session.may_browse ? (await repositories(begun, team())).map((one) => shownName(one.repository)) : [];

/** A format stores a repository below its name, as a cache or a group stores its images. @param {RepositorySummary} one */
const patternOf = ({ repository, plugin, source }) =>
  plugin || source === "group" || source === "cache" ? `${repository}/**` : repository;

/** As access tokens name them, such as `artifacts/npm/shop/**`. @param {Session} session @returns {Source} */
export function repositoryPatterns(session) {
  const ofTeams = lazy(async () => (await teamsOf(session)).flatMap((team) => team.repositories));
  return async (begun) => {
    const found = session.may_browse ? await repositories(shownName(begun).replace(/\/?\*+$/, "")) : [];
    return [...new Set([...(await ofTeams(begun)), ...found.map(patternOf)])];
  };
}

// === people ===

/** Operators see all accounts. Others know themselves, and the members of their teams. @param {Session} session */
async function knownPrincipals(session) {
  const [teams, { users = [] }] = await Promise.all([
    teamsOf(session),
    session.may_observe ? get("users") : { users: [] },
  ]);
  const groups = [...session.groups, ...users.flatMap((user) => user.groups ?? [])];
  const principals = [
    ...(session.principal.includes("/") ? [session.principal] : []),
    ...users.map(({ name }) => (name.includes("/") ? name : `user/${name}`)),
    ...groups.map((group) => `group/${group}`),
    ...teams.flatMap((team) => Object.keys(team.members)),
  ];
  return { teams, principals: principals.sort() };
}

/** Users, groups and robots. @param {Session} session @param {(principal: string) => boolean} isWanted */
export const principalNames = (session, isWanted) =>
  lazy(async () => (await knownPrincipals(session)).principals.filter(isWanted));

/** All who can be made readers of a repository. @param {Session} session */
export const readerNames = (session) =>
  lazy(async () => {
    const { teams, principals } = await knownPrincipals(session);
    return [...teams.map(({ name }) => `team/${name}`), ...principals, "authenticated", "anonymous"];
  });

// === rights ===

/** @param {Session} session */
export const rightNames = (session) =>
  fixed([
    "pull",
    "push",
    "delete",
    ...(session.may_configure ? ["configure"] : []),
    ...(session.may_list ? ["list"] : []),
    ...(session.may_observe ? ["observe"] : []),
    ...(session.may_administer ? ["deploy", "administer"] : []),
  ]);
