// What the name of a guard says: whose it is, what it can cover, and who may change it.

import { Refusal, get } from "./api.js";
import { sentence } from "./advice.js";
import { h, shownName } from "./dom.js";
import { formats, offers } from "./formats.js";
import { choice } from "./forms.js";
import { mayManage, ownedTeams } from "./roles.js";

/** @import { ContentRepository, Session } from "./types/openapi.d.ts" */

/** A guard that the user may change, with what a block or a waiver in it means for one repository.
 * @typedef {{ guard: string, effect: string }} Scope */

/** What the repositories of a guard can have. `format` is set if all are of one.
 * @typedef {{ hasImages: boolean, hasPackages: boolean, format?: string }} Reach */

export const REGISTRY = "**";

/** Stands for the format in a block or a waiver for images. */
export const IMAGE = "image";

/** @param {string} guard @returns {string | undefined} */
export const teamOfGuard = (guard) => guard.match(/^team:(.+)/)?.[1];

/** @param {string} guard */
export const isPattern = (guard) => guard.includes("*");

/** As it follows “the guard of”. @param {string} guard */
export function scopeName(guard) {
  const team = teamOfGuard(guard);
  if (team) return `the team ${team}`;
  if (guard === REGISTRY) return "the registry";
  return /^artifacts\/[^/]*\*/.test(guard) ? guard : shownName(guard);
}

/** @param {string} guard @returns {Reach} */
export function reachOf(guard) {
  if (teamOfGuard(guard) || guard.startsWith(REGISTRY)) return { hasImages: true, hasPackages: true };
  const format = guard.match(/^artifacts\/([^/]+)/)?.[1];
  if (!format) return { hasImages: true, hasPackages: false };
  return { hasImages: false, hasPackages: true, format: isPattern(format) ? undefined : format };
}

/** Whether the format has packages, without which a guard has nothing to judge. @param {string} format */
export async function canBeGuarded(format) {
  const { verbs } = await get("content/name", { repository: `artifacts/${format}/any` });
  return offers(verbs, "guard");
}

/** The field for the format of a new block or waiver. None if the guard has only one. @param {string} guard */
export async function formatField(guard) {
  const { hasImages, hasPackages, format } = reachOf(guard);
  if (format || !hasPackages) return null;
  const all = (await formats()).filter((one) => one.has_content).map((one) => one.plugin);
  const areGuarded = await Promise.all(all.map(canBeGuarded));
  const guarded = [...all.filter((_, index) => areGuarded[index]), ...(hasImages ? [IMAGE] : [])];
  const options = guarded.map((name) => [name]);
  return choice("Format", { name: "format" }, options);
}

/** @param {string} guard @param {URLSearchParams} values */
export const chosenFormat = (guard, values) => values.get("format") ?? reachOf(guard).format ?? IMAGE;

/** @param {Session} session @param {string} guard @param {ContentRepository | null} about The repository of that name, if any. */
export function mayChangeGuard(session, guard, about) {
  const team = teamOfGuard(guard);
  if (team) return mayManage(session, team);
  return session.may_administer || (about?.repository === guard && about.may_configure);
}

/** The narrowest first. @param {Session} session @param {ContentRepository} about @returns {Scope[]} */
export function scopesFor(session, about) {
  const name = shownName(about.repository);
  const others = ownedTeams(session).filter((team) => team !== about.team);
  const scopes = [
    { guard: about.repository, effect: `It holds in ${name}, also for downloads through a group.` },
    ...(about.team ? [{ guard: `team:${about.team}`, effect: `It holds in all repositories of ${about.team}.` }] : []),
    { guard: REGISTRY, effect: "It holds in every repository." },
    ...others.map((team) => ({
      guard: `team:${team}`,
      effect: `This does not cover ${name}, which is not the team's. It holds only in the repositories of ${team}, and for downloads through its groups.`,
    })),
  ];
  return scopes.filter(({ guard }) => mayChangeGuard(session, guard, about));
}

/** The field that chooses one of them, and says what that means. @param {Scope[]} scopes @param {string} [chosen] */
export function scopeField(scopes, chosen = scopes[0].guard) {
  /** @param {string} guard */
  const effectOf = (guard) => scopes.find((scope) => scope.guard === guard)?.effect ?? "";
  const effect = h("span", {}, effectOf(chosen));
  /** @param {Event} event */
  const change = ({ target }) => (effect.textContent = effectOf(/** @type {HTMLSelectElement} */ (target).value));
  const options = scopes.map(({ guard }) => [guard, scopeName(guard)]);
  return choice("Scope", { name: "guard", value: chosen, change }, options, effect);
}

/** Visitors are told nothing about guards and vulnerabilities. @param {Session} session */
export const seesGuards = (session) => session.principal !== "anonymous" || session.may_administer;

/** Turns the refusal of a question that the user may not ask into no answer. @param {unknown} error */
export function noneIfRefused(error) {
  if (error instanceof Refusal && [401, 403, 404].includes(error.status)) return null;
  throw error;
}

/** The ways around the guards of a repository, a team or a pattern. @param {string} name */
export async function waysAround(name) {
  const answer = await get("guard-warnings", { name }).catch(noneIfRefused);
  return answer?.warnings.map(sentence) ?? [];
}

/**
 * The stored versions of a package or an image that the user may pull and that are affected by anything.
 * @param {{ format: string, package: string }} entry A block or a waiver.
 */
export async function affectedBy({ format, package: name }) {
  const ofPackages = { repository: `artifacts/${format}/**`, package: isPattern(name) ? undefined : name };
  return (await get("affected", format === IMAGE ? { repository: name } : ofPackages)).versions;
}
