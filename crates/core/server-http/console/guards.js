// The guards of a repository, and the flaws of what is stored: of one version or image, and summed up.

import { Refusal, get } from "./api.js";
import { card, code, empty, h, later, link, omitted, path, short, shownName, table, when } from "./dom.js";
import { counted, placeOf } from "./listing.js";

/** @import { Content, Json, View } from "./dom.js" */

/** The gravest first. */
const SEVERITIES = ["malware", "critical", "high", "medium", "low", "unrated"];
/** @type {Record<string, string>} */
const TONES = { malware: "bad", critical: "bad", high: "bad", medium: "warn", refused: "bad", unjudged: "warn", reported: "warn" };
/** @type {Record<string, string>} */
const WORDS = { reported: "would be refused", unjudged: "held back" };
const ROWS_MAX = 500;
const WARNINGS_MAX = 6;

/** @param {string} warning */
const sentence = (warning) => `${warning.charAt(0).toUpperCase()}${warning.slice(1)}.`;

/** None for those who may not ask. @param {Json} session @param {string} call @param {Record<string, string>} query @returns {Promise<Json | null>} */
async function ask(session, call, query) {
  if (session.principal === "anonymous" && !session.may_administer) return null;
  return get(`${call}?${new URLSearchParams(query)}`).catch((error) => {
    if (error instanceof Refusal && [401, 403, 404].includes(error.status)) return null;
    throw error;
  });
}

/** @param {string} word A severity or a status. @param {number} [count] */
const mark = (word, count) => [h("span", { class: `badge ${TONES[word] ?? ""}` }, count && `${count} `, WORDS[word] ?? word), " "];

/** @param {Json} version */
const marksOf = ({ flaws, status }) => [" ", flaws.length > 0 && mark(flaws[0].severity), status !== "allowed" && mark(status)];

/** In the line of a version, which takes no more room until then. @param {Promise<Json | undefined>} affected */
export function marksOnceKnown(affected) {
  const place = h("span", {});
  affected.then((version) => version && place.replaceWith(h("span", {}, marksOf(version))));
  return place;
}

/** The affected versions of a package, by their names. @param {Json} session @param {string} repository @param {string} name */
export async function affectedVersions(session, repository, name) {
  /** @type {Json[]} */
  const all = (await ask(session, "affected", { repository, package: name }))?.versions ?? [];
  return new Map(all.filter((one) => one.repository === repository).map((one) => [one.version, one]));
}

/** @param {Json | undefined} version @returns {Content} */
export function flawsOf(version) {
  if (!version || (version.flaws.length === 0 && !version.scanned)) return null;
  /** @type {Json[]} */
  const all = version.flaws;
  const rows = all.slice(0, ROWS_MAX).map((one) => [
    [code(one.id), h("div", { class: "faint" }, one.aliases.join(", "))], mark(one.severity), one.summary, one.fixed ?? "No fix is known",
  ]);
  return [
    h("h2", {}, "Known flaws"),
    h("p", {}, "Status: ", mark(version.status), version.scanned && ["Scanned on ", when(version.scanned), "."]),
    table(["Advisory", "Severity", "About", "Fixed in"], rows, empty("The scan has found none.")),
    all.length > ROWS_MAX && omitted(`Only the gravest ${ROWS_MAX} of ${all.length} are shown.`),
  ];
}

/** @param {Json} session @param {string} repository @param {string} digest */
export async function scanOf(session, repository, digest) {
  const answer = await ask(session, "affected", { repository, digest });
  return flawsOf(answer?.versions.find((/** @type {Json} */ one) => one.version === digest));
}

/** @param {Json} answer */
function sums({ by_severity: bySeverity, by_status: byStatus, nothing_checked: nothingChecked, warnings }) {
  const total = Object.values(byStatus).reduce((sum, count) => sum + count, 0);
  return [
    warnings.slice(0, WARNINGS_MAX).map((/** @type {string} */ warning) => omitted(sentence(warning))),
    total === 0 ? empty(nothingChecked ? "Nothing was checked for flaws." : "Nothing that was checked is known to be affected.") : card("",
      h("p", {}, `${counted(total, "affected version")}: `, SEVERITIES.map((word) => bySeverity[word] && mark(word, bySeverity[word]))),
      h("p", {}, "Status: ", Object.entries(byStatus).map(([word, count]) => mark(word, count)))),
  ];
}

/** @param {Json} session @param {string} team */
export const teamFlaws = (session, team) => [
  h("h2", {}, "Known flaws"),
  later(ask(session, "affected", { team }).then((answer) =>
    answer && [sums(answer), answer.versions.length > 0 && h("p", {}, link(`affected?${new URLSearchParams({ team })}`, "Show the affected versions"))])),
];

/** @param {View} view */
export async function affected({ query }) {
  const answer = await get(`affected?${query}`);
  /** @param {Json} one */
  const row = (one) => [
    [path(shownName(one.repository)), one.through && h("div", { class: "faint" }, `through ${shownName(one.through)}`)],
    one.package
      ? link(placeOf(one.repository, { package: one.package, version: one.version }), path(`${one.package}@${one.version}`))
      : link(`artifact?${new URLSearchParams({ stored: one.repository, digest: one.version })}`, one.tags[0] ?? short(one.version)),
    marksOf(one),
    one.objections[0]?.reason ?? one.flaws.map((/** @type {Json} */ flaw) => flaw.id).join(", "),
    when(one.last_download) ?? "Never",
  ];
  return [
    h("h1", {}, `Affected in ${shownName(query.get("team") ?? query.get("repository") ?? "the registry")}`),
    sums(answer),
    table(["Repository", "Version", "Status", "Cause", "Last download"], answer.versions.slice(0, ROWS_MAX).map(row)),
    answer.versions.length > ROWS_MAX && omitted(`Only the gravest ${ROWS_MAX} are shown. `, code("gossamer advisories affected"), " lists more."),
  ];
}

/** The ways around the guards of a repository or a pattern. @param {Json} session @param {string} name @returns {Promise<string[]>} */
export async function guardWarnings(session, name) {
  return ((await ask(session, "guard-warnings", { name }))?.warnings ?? []).map(sentence);
}

/** One line for each guard. @param {Json} session @param {string} repository @returns {Promise<Content>} */
export async function guardsOf(session, repository) {
  /** @type {Json[]} */
  const all = (await ask(session, "covering-guards", { repository }))?.guards ?? [];
  const lines = all.map(({ name, refuse = [], report = [], signers, report_unsigned: reportsUnsigned, only_fixed: onlyFixed, hide_refused: hidesRefused, blocks, waivers }) => {
    const refused = [...refuse, ...(signers && !reportsUnsigned ? ["unsigned images"] : [])].join(", ");
    const reported = [...report, ...(signers && reportsUnsigned ? ["unsigned images"] : [])].join(", ");
    const parts = [refused && `refuses ${refused}`, reported && `reports ${reported}`, blocks && counted(blocks.length, "block"), waivers && counted(waivers.length, "waiver")];
    parts.push(onlyFixed && "spares what has no fix", hidesRefused && "hides refused versions");
    return parts.some(Boolean) && h("div", {}, code(shownName(name)), " ", parts.filter(Boolean).join("; "));
  });
  return lines.some(Boolean) && [lines, link(`affected?${new URLSearchParams({ repository })}`, "Show what is affected")];
}
