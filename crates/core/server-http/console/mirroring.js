// The settings of the formats that copy a whole upstream, and starting their sync.

import { FIELDS } from "./advice.js";
import { manage, manageIfOffered } from "./calls.js";
import { area, check, input, typed } from "./forms.js";
import { HOUR_SECONDS } from "./units.js";

/** @import { Settings, Stored } from "./settings.js" */

/** What the plugin `ostree` has stored of a repository.
 * @typedef {{ properties: { sync?: object, remotes: { name: string }[] } }} OstreeRepository */

/** @param {Stored} stored */
export function mirrorFields({ plugin, settings: { refresh_seconds: every, options = {} } }) {
  return [
    input(
      "Hours between syncs",
      { name: "hours", type: "number", min: 0, step: "any", value: every ? every / HOUR_SECONDS : null },
      "Without it, you start each sync on the repository's page.",
    ),
    plugin !== "mirror" &&
      area(FIELDS.key, "keys", "", "Paste OpenPGP keys in their text form. An empty field keeps the present ones."),
    plugin === "ostree" && [
      check(FIELDS["no-gpg-verify"], "unsigned", options.no_gpg_verify === "true"),
      input(
        "Refs",
        { name: "refs", value: options.refs, placeholder: "all" },
        "A sync sets these refs to the upstream's.",
      ),
    ],
  ];
}

/** The form changes the first upstream, and leaves any others alone. @param {Stored} stored @param {URLSearchParams} values @returns {Settings} */
export function mirrorSettings({ plugin, settings, url: former }, values) {
  const upstream = typed(values, "url") ?? null;
  const keys = typed(values, "keys");
  const options = { ...settings.options };
  if (upstream !== (former ?? null)) options.http_url = undefined;
  if (plugin === "ostree") {
    options.refs = typed(values, "refs");
    options.no_gpg_verify = values.has("unsigned") ? "true" : undefined;
    if (values.has("unsigned")) options.gpg_key = undefined;
  }
  if (keys) options.gpg_key = base64(`${keys}\n`);
  const every = Math.round(Number(values.get("hours")) * HOUR_SECONDS);
  return { ...settings, upstream, refresh_seconds: every, options };
}

/** @param {string} text */
const base64 = (text) => btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(""));

/** @param {{ repository: string, plugin: string | null }} about */
export async function startSync(about) {
  const { repository, plugin } = about;
  if (plugin !== "ostree") return manage(about, "GET", `sync?${new URLSearchParams({ repository })}`);
  const stored = /** @type {OstreeRepository | null} */ (await manageIfOffered(about, ""));
  const properties = stored?.properties.sync ?? { remote: stored?.properties.remotes[0]?.name };
  return manage(about, "POST", "sync", { repository, properties });
}
