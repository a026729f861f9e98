// Says in words how two states of a resource, or of a repository's settings, differ.

import { FIELDS } from "./advice.js";
import { blockedName } from "./blocking.js";
import { day, shownName, size } from "./dom.js";
import { duration } from "./units.js";
import { waivedName } from "./waiving.js";

/** @import { Content } from "./dom.js" */
/** @import { Block, RobotBinding, Waiver } from "./types/openapi.d.ts" */

/** One value, with the keys that lead to it. @typedef {{ keys: string[], value: unknown }} Leaf */

const VALUE_CHARS_MAX = 200;

/** Keys that say nothing to people, or only what the entry says already. */
const UNSHOWN = ["name", "revision", "source", "warnings", "id", "created", "created_by", "last_used", "ended"];

/** Keys that only hold others. */
const CONTAINERS = ["settings", "options", "properties"];

/** Other keys are shown as they are, with spaces and without their unit. */
const LABELS = new Map([
  ["actions", "Rights"],
  ["allow", FIELDS["upstream-allow"]],
  ["only_packages", FIELDS["only-packages"]],
  ["also_published", FIELDS["also-published"]],
  ["assigned", FIELDS.assign],
  ["bindings", "Builds that need no token"],
  ["cache_of", "Keeps what was fetched from"],
  ["derived", "Events about indexes"],
  ["gpg_key", FIELDS.key],
  ["has_password", "Password set"],
  ["hide_refused", FIELDS["hide-refused"]],
  ["includes", FIELDS.include],
  ["keep", "Clean-up"],
  ["keep_versions", "Versions to keep"],
  ["logins", "Logins for other servers"],
  ["members", "Role of"],
  ["no_gpg_verify", FIELDS["no-gpg-verify"]],
  ["only_fixed", FIELDS["only-fixed"]],
  ["password_is_temporary", "Temporary password"],
  ["principals", "For"],
  ["protect", "Always keep"],
  ["readers", FIELDS.readers],
  ["refresh_seconds", "Refresh interval"],
  ["report", FIELDS["report-only"]],
  ["report_unsigned", "Only report unsigned images"],
  ["reserved", FIELDS.reserve],
  ["signers", FIELDS["require-signature"]],
  ["upload_to", FIELDS["upload-to"]],
  ["url", "URL"],
  ["username", "User"],
]);

/** @param {unknown} value @returns {value is Record<string, unknown>} */
const isRecord = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/** Such as “repository is shop/web and ref is refs/heads/main”. @param {RobotBinding} binding */
export const claimsInWords = ({ claims }) =>
  Object.entries(claims)
    .map(([claim, value]) => `${claim.replaceAll("_", " ")} is ${value}`)
    .join(" and ");

/** One line for each value that differs. @param {unknown} before @param {unknown} after @returns {Content[]} */
export function differences(before, after) {
  const [old, now] = [before, after].map((side) => new Map(leaves(side).map((one) => [one.keys.join("\n"), one])));
  return [...new Map([...old, ...now])].flatMap(([place, { keys }]) => {
    const [from, to] = [old.get(place)?.value, now.get(place)?.value];
    if (JSON.stringify(from) === JSON.stringify(to)) return [];
    if (Array.isArray(from ?? []) && Array.isArray(to ?? [])) return listChanges(keys, itemsOf(from), itemsOf(to));
    const key = keys.at(-1) ?? "";
    const none = from === true ? "no" : "none";
    return [
      [`${label(keys)}: `, from !== undefined && [shown(key, from), " → "], to === undefined ? none : shown(key, to)],
    ];
  });
}

/** @param {unknown} value @returns {unknown[]} */
const itemsOf = (value) => (Array.isArray(value) ? value : []);

/** The values that are set. @param {unknown} value @param {string[]} keys @returns {Leaf[]} */
function leaves(value, keys = []) {
  if (isRecord(value)) return Object.entries(value).flatMap(([key, inner]) => leaves(inner, [...keys, key]));
  // A webhook's `derived` is the one switch that is on unless it is set.
  const isUnset = Array.isArray(value) ? value.length === 0 : !value && !(value === false && keys[0] === "derived");
  return isUnset || keys.length === 0 || UNSHOWN.includes(keys[0]) ? [] : [{ keys, value }];
}

/** @param {string[]} keys */
function label(keys) {
  if (keys[0] === "members") return `${LABELS.get("members")} ${keys[1]}`;
  const [first = "Settings", ...rest] = keys.filter((key) => !CONTAINERS.includes(key)).map(keyInWords);
  const inner = rest.map((words) => words.replace(/^[A-Z](?=[a-z])/, (letter) => letter.toLowerCase()));
  return [first.charAt(0).toUpperCase() + first.slice(1), ...inner].join(", ");
}

/** @param {string} key */
const keyInWords = (key) => LABELS.get(key) ?? key.replace(/_(bytes|seconds|ms)(?=_|$)/, "").replaceAll("_", " ");

/** @param {string[]} keys @param {unknown[]} from @param {unknown[]} to @returns {Content[]} */
function listChanges(keys, from, to) {
  const key = keys.at(-1) ?? "";
  /** @param {unknown[]} items @param {unknown[]} others */
  const without = (items, others) => {
    const texts = new Set(others.map((item) => JSON.stringify(item)));
    return items.filter((item) => !texts.has(JSON.stringify(item)));
  };
  const [added, removed] = [without(to, from), without(from, to)];
  if (key === "blocks") return blockChanges(/** @type {Block[]} */ (added), /** @type {Block[]} */ (removed));
  if (key === "waivers") return waiverChanges(/** @type {Waiver[]} */ (added), /** @type {Waiver[]} */ (removed));
  if (from.length === 0) return [`${label(keys)}: ${inText(key, to)}`];
  const parts = [
    added.length > 0 && `added ${inText(key, added)}`,
    removed.length > 0 && `removed ${inText(key, removed)}`,
  ];
  return [`${label(keys)}: ${parts.filter(Boolean).join("; ") || "in another order"}`];
}

/** @param {Block[]} added @param {Block[]} removed */
const blockChanges = (added, removed) => [
  ...removed.map((block) => `Lifted the block of ${blockedName(block)}`),
  ...added.map((block) => `Blocked ${blockedName(block)}: ${block.reason}`),
];

/** @param {Waiver[]} added @param {Waiver[]} removed */
const waiverChanges = (added, removed) => [
  ...removed.map((one) => `Removed the waiver of ${one.advisory} for ${waivedName(one)}`),
  ...added.map((one) => [`Waived ${one.advisory} for ${waivedName(one)} until `, day(one.until), `: ${one.reason}`]),
];

/** @param {string} key @param {unknown} value @returns {Content} */
const shown = (key, value) => (key === "expires" && typeof value === "number" ? day(value) : inText(key, value));

/** @param {string} key @param {unknown} value */
function inText(key, value) {
  const text = wholeText(key, value);
  return text.length > VALUE_CHARS_MAX ? `${text.slice(0, VALUE_CHARS_MAX)}…` : text;
}

/** @param {string} key @param {unknown} value @returns {string} */
function wholeText(key, value) {
  if (Array.isArray(value)) return value.map((item) => wholeText(key, item)).join(", ");
  if (key === "bindings") {
    const binding = /** @type {RobotBinding} */ (value);
    return `those of ${binding.issuer} as the robot ${binding.robot}, if ${claimsInWords(binding)}`;
  }
  if (isRecord(value)) {
    const inner = leaves(value, [key]).map(({ keys, value }) => [keys.at(-1) ?? "", value]);
    return inner.map(([name, one]) => `${keyInWords(String(name))} ${wholeText(String(name), one)}`).join(" and ");
  }
  if (typeof value === "boolean") return value ? "yes" : "no";
  if (typeof value === "number") return withUnit(key, value);
  const text = String(value);
  if (text.includes("BEGIN CERTIFICATE")) return "a certificate";
  if (text.includes("-----BEGIN") || key === "gpg_key") return "a key";
  return ["includes", "upload_to"].includes(key) ? shownName(text) : text;
}

/** @param {string} key @param {number} value */
function withUnit(key, value) {
  if (/_bytes(_|$)/.test(key)) return size(value);
  if (/_seconds(_|$)/.test(key)) return duration(value);
  if (/_ms(_|$)/.test(key)) return duration(value / 1000);
  return value.toLocaleString();
}
