// The settings of yum, ostree and mirror, which copy a whole upstream.

import { manage, manageIfOffered } from "./calls.js";
import { area, check, input, typed } from "./forms.js";

/** @import { Json } from "./dom.js" */

export const MIRRORING = ["yum", "ostree", "mirror"];

const HOUR_SECONDS = 3600;

/** @param {Json} stored */
export function mirrorFields({ plugin, resource: { settings = {} } }) {
  const { refresh_seconds: every, options = {} } = settings;
  return [
    input("Hours between syncs", { name: "hours", type: "number", min: 0, step: "any", value: every ? every / HOUR_SECONDS : null }, "Without it, you start each sync on the repository's page."),
    plugin !== "mirror" && area("The publisher's OpenPGP keys", "keys", "", "Paste them in their text form. An empty field keeps the present ones."),
    plugin === "ostree" && [
      check("Accept commits that are not signed", "unsigned", options.no_gpg_verify === "true"),
      input("Refs", { name: "refs", value: options.refs, placeholder: "all" }, "A sync sets these refs to the upstream's."),
    ],
  ];
}

/** @param {Json} repository */
export async function startSync(repository) {
  if (repository.plugin !== "ostree") return manage(repository, "GET", `sync?${new URLSearchParams({ repository: repository.repository })}`);
  const stored = await manageIfOffered(repository, "");
  return manage(repository, "POST", "sync", { repository: repository.repository, properties: stored?.properties.sync ?? { remote: stored?.properties.remotes[0]?.name } });
}

/** @param {URLSearchParams} values */
function keyOf(values) {
  const keys = typed(values, "keys");
  return keys ? { gpg_key: btoa(Array.from(new TextEncoder().encode(`${keys}\n`), (byte) => String.fromCharCode(byte)).join("")) } : {};
}

/** The form changes the first upstream, and leaves any others alone. @param {Json} stored @param {URLSearchParams} values */
export function mirrorSettings({ plugin, resource, url: former }, values) {
  const upstream = typed(values, "url") ?? null;
  const options = { ...resource.settings?.options };
  if (upstream !== former) options.http_url = undefined;
  if (plugin === "ostree") {
    options.refs = typed(values, "refs");
    options.no_gpg_verify = values.has("unsigned") ? "true" : undefined;
    if (values.has("unsigned")) options.gpg_key = undefined;
  }
  return { upstream, refresh_seconds: Math.round(Number(values.get("hours")) * HOUR_SECONDS), options: { ...options, ...keyOf(values) } };
}
