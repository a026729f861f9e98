// Lets a package or an image pass for a while in spite of an advisory, and ends such waivers.

import { sentence } from "./advice.js";
import { packageField } from "./blocking.js";
import { dialogButton } from "./dialog.js";
import { action, code, day, h, link, warning } from "./dom.js";
import { change, input, typed } from "./forms.js";
import { IMAGE, affectedBy, chosenFormat, formatField, scopeField, scopeName } from "./scopes.js";
import { DAY_SECONDS } from "./units.js";

/** @import { Step } from "./dialog.js" */
/** @import { Content } from "./dom.js" */
/** @import { Scope } from "./scopes.js" */
/** @import { AffectedVersion, Flaw, Waiver } from "./types/openapi.d.ts" */

/** What a waiver is about. @typedef {Pick<Waiver, "format" | "package" | "version" | "advisory">} Subject */

const DAYS = 30;
const DAYS_MAX = 3650;

/** @param {Subject} waiver */
export const waivedName = ({ package: name, version }) => (version ? `${name}@${version}` : name);

/** @param {Subject} one @param {Subject} other */
const isSame = (one, other) =>
  one.format === other.format && waivedName(one) === waivedName(other) && one.advisory === other.advisory;

const termFields = () => [
  input("Reason", { name: "reason", required: "", spellcheck: "true" }),
  input("Days", { name: "days", type: "number", min: 1, max: DAYS_MAX, value: DAYS, required: "" }, "Then it ends."),
];

/** For the row of a vulnerability. @param {Scope[]} scopes @param {AffectedVersion} affected @param {Flaw} flaw */
export function waiveButton(scopes, affected, flaw) {
  const subject = {
    format: affected.package ? affected.repository.split("/")[1] : IMAGE,
    package: affected.package || affected.repository,
    version: affected.version,
    advisory: flaw.id,
  };
  // Only an administrator's waiver holds against other guards, so the guard that objects is the one to choose.
  const objecting = scopes.find(({ guard }) => affected.objections.some((one) => one.guard === guard));
  return dialogButton("Waive", async () => ({
    content: [
      h("p", {}, "This lets ", code(waivedName(subject)), " pass in spite of ", code(flaw.id), "."),
      termFields(),
      scopeField(scopes, objecting?.guard),
    ],
    button: "Waive now",
    next: (values) => add(values.get("guard") ?? "", subject, values),
  }));
}

/** For the page of a guard. @param {string} guard */
export const newWaiver = (guard) =>
  dialogButton("Add a waiver", async () => ({
    content: [
      await formatField(guard),
      packageField(guard),
      input("Version", { name: "version", placeholder: "all" }, "One version, or the digest of an image."),
      input("Advisory", { name: "advisory", required: "", placeholder: "CVE-2026-1234" }),
      termFields(),
    ],
    button: "Waive now",
    next: (values) => {
      const version = typed(values, "version");
      const subject = {
        format: chosenFormat(guard, values),
        package: typed(values, "package") ?? "",
        version: version === "*" ? undefined : version,
        advisory: typed(values, "advisory") ?? "",
      };
      return add(guard, subject, values);
    },
  }));

/** @param {string} guard @param {Waiver} waiver */
export function removeButton(guard, waiver) {
  const question = `Remove the waiver of ${waiver.advisory} for ${waivedName(waiver)}?`;
  return action("Remove", question, () =>
    change("guards", guard, (stored) => (stored.waivers = stored.waivers?.filter((other) => !isSame(other, waiver)))),
  );
}

/** @param {string} guard @param {Subject} subject @param {URLSearchParams} values @returns {Promise<Step>} */
async function add(guard, subject, values) {
  const end = Math.floor(Date.now() / 1000) + Number(values.get("days")) * DAY_SECONDS;
  const waiver = { ...subject, reason: typed(values, "reason") ?? "", until: new Date(end * 1000).toISOString() };
  await change("guards", guard, (stored) => {
    stored.waivers = [...(stored.waivers ?? []).filter((other) => !isSame(other, waiver)), waiver];
  });
  // The waiver stands, also if the core cannot tell its effect.
  const effect = await effectOf(waiver).catch((error) =>
    warning(sentence(`cannot tell what it lifts: ${error.message}`)),
  );
  const place = link(`guard/${guard}`, `the guard of ${scopeName(guard)}`);
  const done = ["Waived ", code(waiver.advisory), " for ", code(waivedName(waiver)), " in ", place];
  return { content: [h("p", {}, done, " until ", day(end), "."), effect], hasChanged: true };
}

/** Warns if the waiver does less than the user may think. @param {Waiver} waiver @returns {Promise<Content>} */
async function effectOf(waiver) {
  /** @param {AffectedVersion} one */
  const hasAdvisory = ({ flaws, flaw_count: count }) =>
    count > flaws.length || flaws.some(({ id, aliases }) => [id, ...aliases].includes(waiver.advisory));
  const having = (await affectedBy(waiver)).filter(hasAdvisory);
  const lifted = having.filter(({ objections }) => objections.some(({ status }) => status === "waived"));
  if (lifted.length === 0)
    return warning("It lifts nothing that is stored. Check the version, the advisory, and whose guard refuses.");
  const named = lifted.filter(({ version }) => version.startsWith(waiver.version ?? ""));
  const remaining = named.flatMap(({ objections }) => objections).find(({ status }) => status === "refused");
  return (
    remaining && warning(sentence(`the guard of ${scopeName(remaining.guard)} still refuses: ${remaining.reason}`))
  );
}
