// The guards of a repository, and the vulnerabilities of what is stored: of one version or image, and summed up.

import { inWords, sentence } from "./advice.js";
import { get } from "./api.js";
import { demandsInWords } from "./demands.js";
import { card, code, empty, h, later, link, omitted, path, short, shownName, table, when } from "./dom.js";
import { counted, placeOf } from "./listing.js";
import { roleOf } from "./roles.js";
import { mayChangeGuard, noneIfRefused, scopeName, scopesFor, seesGuards, teamOfGuard } from "./scopes.js";
import { waiveButton } from "./waiving.js";

/** @import { Content, View } from "./dom.js" */
/** @import { Parameters } from "./types/calls.d.ts" */
/** @import { Affected, AffectedVersion, ContentRepository, Flaw, Objection, Session, Severity } from "./types/openapi.d.ts" */

/** With what decides whether its page offers a waiver, and the way to a guard.
 * @typedef {AffectedVersion & { viewer?: { session: Session, about: ContentRepository } }} ViewedVersion */

/** The gravest first. @type {Severity[]} */
const SEVERITIES = ["malware", "critical", "high", "medium", "low", "unrated"];
/** @type {Record<string, string>} */
const TONES = {
  malware: "bad",
  critical: "bad",
  high: "bad",
  medium: "warn",
  refused: "bad",
  unjudged: "warn",
  reported: "warn",
};
/** @type {Record<string, string>} */
const WORDS = { reported: "would be refused", unjudged: "held back" };
const ROWS_MAX = 500;
const WARNINGS_MAX = 6;

/** None for those who may not ask. @param {Session} session @param {Parameters<"affected", "get">} query */
const ask = async (session, query) => (seesGuards(session) ? get("affected", query).catch(noneIfRefused) : null);

// === marks ===

/** @param {string} word A severity or a status. @param {number} [count] */
const mark = (word, count) => [
  h("span", { class: `badge ${TONES[word] ?? ""}` }, count && `${count} `, WORDS[word] ?? word),
  " ",
];

/** @param {AffectedVersion} version */
export const marksOf = ({ flaws, status }) => [
  " ",
  flaws.length > 0 && mark(flaws[0].severity),
  status !== "allowed" && mark(status),
];

/** In the line of a version, which takes no more room until then. @param {Promise<AffectedVersion | undefined>} affected */
export function marksOnceKnown(affected) {
  const place = h("span", {});
  affected.then((version) => version && place.replaceWith(h("span", {}, marksOf(version))));
  return place;
}

// === one package or image ===

/** The answer has a version again for each group that reaches it. @param {Affected | null} answer @param {string} repository */
function byVersion(answer, repository) {
  const stored = answer?.versions.filter((one) => one.repository === repository) ?? [];
  /** @type {Map<string, ViewedVersion>} */
  const found = new Map();
  for (const one of stored) {
    if (!found.has(one.version) || !one.through) found.set(one.version, one);
  }
  return found;
}

/** @param {Session} session @param {string} repository @param {{ package: string } | { digest: string }} subject
 * @param {string} [group] Its guards count too. */
async function viewed(session, repository, subject, group = repository) {
  const places = [...new Set([group, repository])];
  const answers = await Promise.all(places.map((place) => ask(session, { repository: place, ...subject })));
  const found = new Map(answers.flatMap((answer) => [...byVersion(answer, repository)]));
  for (const [name, version] of byVersion(answers[0], repository)) {
    if (found.get(name)?.status === "allowed") found.set(name, version);
  }
  const about = found.size > 0 ? await get("content/repository", { repository }).catch(noneIfRefused) : null;
  if (about) found.forEach((version) => (version.viewer = { session, about }));
  return found;
}

/** The affected versions of a package, by their names.
 * @param {Session} session @param {string} repository @param {string} name @param {string} group Through which it installs. */
export const affectedVersions = (session, repository, name, group) =>
  viewed(session, repository, { package: name }, group);

/** The affected images of a repository, by their digests. @param {Session} session @param {string} repository */
export const affectedImages = async (session, repository) => byVersion(await ask(session, { repository }), repository);

/** @param {Session} session @param {string} repository @param {string} digest */
export const scanOf = async (session, repository, digest) =>
  flawsOf((await viewed(session, repository, { digest })).get(digest));

/** What guards say of a version, and its vulnerabilities. @param {ViewedVersion | undefined} version @returns {Content} */
export function flawsOf(version) {
  if (!version) return null;
  return [
    version.objections.map((objection) => objectionOf(version, objection)),
    (version.flaws.length > 0 || version.scanned) && flawTable(version),
  ];
}

/** @param {ViewedVersion} version @param {Objection} objection */
function objectionOf(version, objection) {
  const { guard, reason, status } = objection;
  const way = wayToGuard(version, objection);
  // The page has a notice of its own for the gravest reason why a download fails.
  const isTold = objection === version.objections[0] && !version.through && ["refused", "unjudged"].includes(status);
  if (isTold) return way && h("p", {}, way);
  const through = version.through ? `, through ${shownName(version.through)}` : "";
  const text = `by the guard of ${scopeName(guard)}${through}: ${inWords(reason)}`;
  return card(TONES[status] ?? "", mark(status), text, way && h("div", {}, way));
}

/** Only for those who may change that guard. @param {ViewedVersion} version @param {Objection} objection */
function wayToGuard({ viewer, package: name }, { guard, status }) {
  if (!viewer || !mayChangeGuard(viewer.session, guard, viewer.about)) return null;
  const place = name ? `guard/${guard}?${new URLSearchParams({ filter: name })}` : `guard/${guard}`;
  return link(place, `${status === "refused" ? "Lift it in" : "Open"} the guard of ${scopeName(guard)}`);
}

/** @param {ViewedVersion} version */
function flawTable(version) {
  const { flaws, viewer } = version;
  const isObjected = version.objections.some(({ status }) => status === "refused" || status === "reported");
  const scopes = viewer && isObjected ? scopesFor(viewer.session, viewer.about) : [];
  // A waiver lifts only what its own guard demands, unless it is an administrator's.
  const useful = scopes.filter(
    ({ guard }) => viewer?.session.may_administer || version.objections.some((one) => one.guard === guard),
  );
  /** @param {Flaw} flaw */
  const row = (flaw) => [
    [code(flaw.id), h("div", { class: "faint" }, flaw.aliases.join(", "))],
    mark(flaw.severity),
    flaw.summary,
    flaw.fixed ?? "No fix is known",
    ...(useful.length > 0 ? [waiveButton(useful, version, flaw)] : []),
  ];
  const head = ["Advisory", "Severity", "About", "Fixed in", ...(useful.length > 0 ? ["Waiver"] : [])];
  return [
    h("h2", {}, "Known vulnerabilities"),
    h("p", {}, "Status: ", mark(version.status), version.scanned && ["Scanned ", when(version.scanned), "."]),
    table(head, flaws.slice(0, ROWS_MAX).map(row), empty("The scan has found none.")),
    flaws.length > ROWS_MAX && omitted(`Only the gravest ${ROWS_MAX} of ${flaws.length} are shown.`),
  ];
}

// === a team, a repository or the registry ===

/** @param {Affected} answer */
function sums({ by_severity: bySeverity, by_status: byStatus, nothing_checked: nothingChecked, warnings }) {
  const total = Object.values(byStatus).reduce((sum, count) => sum + count, 0);
  const severities = SEVERITIES.filter((word) => bySeverity[word]).map((word) => mark(word, bySeverity[word]));
  const statuses = Object.entries(byStatus).map(([word, count]) => mark(word, count));
  const none = nothingChecked
    ? "Nothing was checked for vulnerabilities."
    : "Nothing that was checked is known to be affected.";
  return [
    total === 0
      ? empty(none)
      : card("", h("p", {}, counted(total, "affected version"), " ", severities), h("p", {}, "Status: ", statuses)),
    warnings.slice(0, WARNINGS_MAX).map((text) => omitted(sentence(inWords(text)))),
  ];
}

/** It comes late, so it must be the last part of its page. @param {Session} session @param {string} team */
export function teamFlaws(session, team) {
  const all = link(`affected?${new URLSearchParams({ team })}`, "Show the affected versions");
  /** @param {Affected | null} answer */
  const describe = (answer) => answer && [sums(answer), answer.versions.length > 0 && h("p", {}, all)];
  return [h("h2", {}, "Known vulnerabilities"), later(ask(session, { team }).then(describe))];
}

/** @param {AffectedVersion} one */
function versionLink({ repository, package: name, version, tags }) {
  if (name) return link(placeOf(repository, { package: name, version }), path(`${name}@${version}`));
  return link(`artifact?${new URLSearchParams({ stored: repository, digest: version })}`, tags[0] ?? short(version));
}

/** @param {View} view */
export async function affected({ query }) {
  const answer = await get("affected", Object.fromEntries(query));
  /** @param {AffectedVersion} one */
  const row = (one) => [
    [path(shownName(one.repository)), one.through && h("div", { class: "faint" }, `through ${shownName(one.through)}`)],
    versionLink(one),
    marksOf(one),
    h("span", { class: "lines" }, inWords(one.objections[0]?.reason ?? one.flaws.map((flaw) => flaw.id).join(", "))),
    when(one.last_download) ?? "Never",
  ];
  return [
    h("h1", {}, `Affected in ${shownName(query.get("team") ?? query.get("repository") ?? "the registry")}`),
    sums(answer),
    table(["Repository", "Version", "Status", "Cause", "Last download"], answer.versions.slice(0, ROWS_MAX).map(row)),
    answer.versions.length > ROWS_MAX &&
      omitted(`Only the gravest ${ROWS_MAX} are shown. `, code("gossamer advisories affected"), " lists more."),
  ];
}

/** One line for each guard that covers the repository. @param {Session} session @param {string} repository @returns {Promise<Content>} */
export async function guardsOf(session, repository) {
  if (!seesGuards(session)) return null;
  const guards = (await get("covering-guards", { repository }).catch(noneIfRefused))?.guards ?? [];
  const lines = guards.flatMap((guard) => {
    const demands = demandsInWords(guard);
    const name = code(shownName(guard.name));
    const isVisible = session.may_observe || roleOf(session, teamOfGuard(guard.name) ?? "");
    return demands ? h("div", {}, isVisible ? link(`guard/${guard.name}`, name) : name, " ", demands) : [];
  });
  return lines.length > 0 && [lines, link(`affected?${new URLSearchParams({ repository })}`, "Show what is affected")];
}
