// What a guard demands, besides its blocks and waivers: in words, and as a form.

import { FIELDS } from "./advice.js";
import { get } from "./api.js";
import { dialogButton } from "./dialog.js";
import { definitions } from "./facts.js";
import { area, change, check, choice, currentPage, input, lines, words } from "./forms.js";
import { counted } from "./listing.js";
import { REGISTRY, reachOf } from "./scopes.js";

/** @import { GuardResource, Severity } from "./types/openapi.d.ts" */

/** The mildest first. Each includes those after it. @type {Severity[]} */
const THRESHOLDS = ["low", "medium", "high", "critical", "malware"];

/** Their indexes are signed, so no version can be left out. */
const WITHOUT_HIDING = ["apt", "yum"];

const UNRATED = [
  ["", "let pass"],
  ["report", "only report"],
  ["refuse", "refuse"],
];

/** @param {Severity[]} [severities] */
const thresholdOf = (severities = []) => THRESHOLDS.find((severity) => severities.includes(severity));

/** @param {Severity} threshold */
const thresholdInWords = (threshold) => (threshold === "malware" ? threshold : `${threshold} and worse`);

// === in words ===

/** @param {GuardResource} guard @param {"refuse" | "report"} verb */
function objects(guard, verb) {
  const threshold = thresholdOf(guard[verb]);
  const isAboutUnsigned = guard.signers?.length && Boolean(guard.report_unsigned) === (verb === "report");
  const all = [
    threshold && thresholdInWords(threshold),
    guard[verb]?.includes("unrated") && "unrated vulnerabilities",
    isAboutUnsigned && "unsigned images",
  ];
  return all.filter(Boolean).join(", ");
}

/** Such as “refuses malware; 2 blocks”. Empty if it does nothing. @param {GuardResource} guard */
export function demandsInWords(guard) {
  const refused = objects(guard, "refuse");
  const reported = objects(guard, "report");
  const parts = [
    refused && `refuses ${refused}`,
    reported && `reports ${reported}`,
    guard.blocks?.length && counted(guard.blocks.length, "block"),
    guard.waivers?.length && counted(guard.waivers.length, "waiver"),
    guard.only_fixed && "spares what has no fix",
    guard.hide_refused && "hides refused versions",
  ];
  return parts.filter(Boolean).join("; ");
}

/** @param {GuardResource} guard */
export const demandList = (guard) =>
  definitions([
    ["Refuses", objects(guard, "refuse") || "only what is blocked"],
    ["Only reports", objects(guard, "report")],
    ["Spares", guard.only_fixed && "vulnerabilities that have no fix"],
    ["Leaves out", guard.only_packages && "the vulnerabilities of images"],
    ["Hides", guard.hide_refused && "the upstream's refused versions"],
    ["Also judges", guard.also_published && "what was published here"],
    [FIELDS.ecosystem, guard.ecosystems?.join(", ")],
    [FIELDS["require-signature"], guard.signers && counted(guard.signers.length, "key")],
    [FIELDS.scanner, guard.scanners && counted(guard.scanners.length, "key")],
  ]);

// === the form ===

/** @param {string} name The guard's. */
export const editButton = (name) =>
  dialogButton("Edit the guard", async () => {
    const shown = await get("guards/{name}", { name });
    return {
      content: fields(shown),
      button: "Save",
      next: async (values) => {
        await change("guards", name, (stored) => {
          if (demandsOf(stored) !== demandsOf(shown))
            throw new Error("Somebody has changed this guard meanwhile. Open the form again to see how.");
          Object.assign(stored, entered(shown, values));
        });
        return { page: currentPage() };
      },
    };
  });

/** For comparing. Blocks and waivers may change while the form is open. @param {GuardResource} guard */
const demandsOf = (guard) =>
  JSON.stringify({ ...guard, blocks: undefined, waivers: undefined, revision: undefined, warnings: undefined });

/** @param {GuardResource} guard */
function reachOfForm({ name }) {
  const reach = reachOf(name);
  return { ...reach, canHide: reach.hasPackages && !WITHOUT_HIDING.includes(reach.format ?? "") };
}

/** Only those that can apply to its repositories. @param {GuardResource} guard */
function fields(guard) {
  const { hasImages, hasPackages, format, canHide } = reachOfForm(guard);
  // Scans of images report no malware.
  const isSet = (/** @type {Severity} */ one) => guard.refuse?.includes(one) || guard.report?.includes(one);
  const offered = THRESHOLDS.filter((one) => hasPackages || one !== "malware" || isSet(one)).toReversed();
  const thresholds = [["", "nothing"], ...offered.map((one) => [one, thresholdInWords(one)])];
  const unrated = guard.refuse?.includes("unrated") ? "refuse" : guard.report?.includes("unrated") && "report";
  return [
    choice(
      FIELDS.refuse,
      { name: "refuse", value: thresholdOf(guard.refuse) },
      thresholds,
      "What cannot be checked is refused too, such as all packages if the registry has no advisories.",
    ),
    choice(
      FIELDS["report-only"],
      { name: "report", value: thresholdOf(guard.report) },
      thresholds,
      "Downloads pass, and the versions are marked. Use it to try a stricter guard.",
    ),
    choice(FIELDS.unrated, { name: "unrated", value: unrated }, UNRATED, "“low and worse” always includes them."),
    check(FIELDS["only-fixed"], "only_fixed", guard.only_fixed),
    hasImages && hasPackages && check(FIELDS["only-packages"], "only_packages", guard.only_packages),
    canHide && check(FIELDS["hide-refused"], "hide_refused", guard.hide_refused),
    hasPackages && check(FIELDS["also-published"], "also_published", guard.also_published),
    format &&
      input(
        FIELDS.ecosystem,
        { name: "ecosystems", value: guard.ecosystems?.join(", ") },
        "Only for a format that has no advisories of its own. Name OSV's, such as Debian:12 for apt, or none.",
      ),
    hasImages && imageFields(guard),
  ];
}

/** @param {GuardResource} guard */
const imageFields = ({ name, signers, scanners, report_unsigned: reportsUnsigned }) => [
  area(
    FIELDS["require-signature"],
    "signers",
    signers?.join(""),
    "Public keys in PEM. An image must be signed with one of them.",
  ),
  check("Let unsigned images pass, and only report them", "report_unsigned", reportsUnsigned),
  area(FIELDS.scanner, "scanners", scanners?.join(""), [
    "Public keys in PEM, whose scans of images count.",
    name !== REGISTRY && " Without any, those of the registry's guard do.",
  ]),
];

/** Has only the keys that the form shows.
 * @param {GuardResource} shown @param {URLSearchParams} values @returns {Omit<GuardResource, "name">} */
function entered(shown, values) {
  const { hasImages, hasPackages, format, canHide } = reachOfForm(shown);
  // The name of an ecosystem may have spaces, as that of Rocky Linux has.
  const ecosystems = (values.get("ecosystems") ?? "").split(",").map((name) => name.trim());
  return {
    refuse: severities(shown, values, "refuse"),
    report: severities(shown, values, "report"),
    only_fixed: values.has("only_fixed"),
    ...(hasImages && hasPackages && { only_packages: values.has("only_packages") }),
    ...(canHide && { hide_refused: values.has("hide_refused") }),
    ...(hasPackages && { also_published: values.has("also_published") }),
    ...(format && { ecosystems: ecosystems.filter(Boolean) }),
    ...(hasImages && {
      signers: keys(values, "signers", shown.signers),
      scanners: keys(values, "scanners", shown.scanners),
      report_unsigned: values.has("report_unsigned"),
    }),
  };
}

/** Keeps the graver ones that are stored, so that a later removal of the threshold on the command line leaves them.
 * @param {GuardResource} shown @param {URLSearchParams} values @param {"refuse" | "report"} verb @returns {Severity[]} */
function severities(shown, values, verb) {
  const position = THRESHOLDS.findIndex((one) => one === values.get(verb));
  const included = position < 0 ? [] : THRESHOLDS.slice(position);
  const rated = included.filter((one, index) => index === 0 || shown[verb]?.includes(one));
  return values.get("unrated") === verb ? ["unrated", ...rated] : rated;
}

/** In the spelling of the command line, which removes a key by its text.
 * @param {URLSearchParams} values @param {string} name @param {string[]} [stored] */
function keys(values, name, stored = []) {
  if (words(values, name).join("") === stored.join("").replace(/[\s,]/g, "")) return stored;
  const text = lines(values, name).join("\n");
  if (text.includes("PRIVATE KEY")) throw new Error("This is a private key, and was not sent. Paste the public one.");
  const pems = text.split(/(?=-----BEGIN )/).filter(Boolean);
  return pems.map((pem) => `${pem.trim()}\n`);
}
