// The settings of yum, ostree and mirror, which copy a whole upstream and have calls of their own for that.

import { core } from "./api.js";
import { manage, manageIfOffered } from "./calls.js";
import { card, command, shownName } from "./dom.js";
import { area, check, input, typed, words } from "./forms.js";

/** @import { Content, Json } from "./dom.js" */

export const MIRRORING = ["yum", "ostree", "mirror"];

const HOUR_SECONDS = 3600;

/** The one that OSTree syncs from. @param {Json} [properties] @returns {Json | undefined} */
const remoteOf = ({ remotes, sync } = {}) => remotes?.find((/** @type {Json} */ { name }) => name === sync?.remote) ?? remotes?.[0];

/** The form changes the first upstream, and leaves any others alone. @param {Json} stored @returns {string | undefined} */
export function mirroredUrl({ mirror: { properties = {} } }) {
  if (properties.mirror === false) return undefined;
  return properties.mirror_urls?.[0] ?? properties.mirror_configs?.[0]?.url ?? remoteOf(properties)?.remote_url;
}

/** @param {Json} stored */
export function mirrorFields({ plugin, mirror: { properties = {} } }) {
  const every = (properties.sync ?? properties).sync_every_seconds;
  return [
    input("Hours between syncs", { name: "hours", type: "number", min: 0, step: "any", value: every ? every / HOUR_SECONDS : null }, "Without it, you start each sync on the repository's page. A sync also shows whether the upstream works."),
    plugin !== "mirror" && area("The publisher's OpenPGP keys", "keys", "", "Paste them in their text form. An empty field keeps the present ones."),
    plugin === "ostree" && [
      check("Accept commits that are not signed", "unsigned", remoteOf(properties)?.no_gpg_verify),
      input("Refs", { name: "refs", value: properties.sync?.refs?.join(", "), placeholder: "all" }),
    ],
  ];
}

/** @param {Json} repository */
export async function startSync(repository) {
  if (repository.plugin !== "ostree") return manage(repository, "GET", `sync?${new URLSearchParams({ repository: repository.repository })}`);
  const stored = await manageIfOffered(repository, "");
  return manage(repository, "POST", "sync", { repository: repository.repository, properties: stored?.properties.sync ?? { remote: remoteOf(stored?.properties)?.name } });
}

/** @param {Json} stored @param {string} method @param {string} name @param {Json} fields */
const call = (stored, method, name, fields) => manage(stored, method, name, { repository: stored.repository, ...fields });

/** @param {URLSearchParams} values */
function keyOf(values) {
  const keys = typed(values, "keys");
  return keys ? { gpg_key: btoa(Array.from(new TextEncoder().encode(`${keys}\n`), (byte) => String.fromCharCode(byte)).join("")) } : {};
}

/** @param {URLSearchParams} values */
const secondsOf = (values) => Math.round(Number(values.get("hours")) * HOUR_SECONDS);

/** @param {Json} stored @param {Json | undefined} present @param {URLSearchParams} values @returns {Promise<Content>} */
async function saveOstree(stored, present, values) {
  const url = typed(values, "url");
  const old = remoteOf(present);
  if (!url) {
    if (old) await call(stored, "DELETE", "remote", { remote_name: old.name });
    const push = `gossamer push ostree --address ${core.href.slice(0, -1)} --repo ${shownName(stored.repository)} DIRECTORY`;
    return !present && [card("", "Without an upstream, an OSTree repository begins with its first push:"), command(push)];
  }
  const isUnsigned = values.has("unsigned");
  const remote = { name: "origin", ...old, ...(isUnsigned && { gpg_key: "" }), ...keyOf(values), remote_url: url, no_gpg_verify: isUnsigned };
  const sync = { ...present?.sync, remote: remote.name, refs: words(values, "refs"), sync_every_seconds: secondsOf(values) };
  const { refs, sync_every_seconds: seconds } = present?.sync ?? {};
  // Only a sync stores its refs and its schedule.
  const syncs = !old || String(sync.refs) !== String(refs ?? "") || sync.sync_every_seconds !== (seconds ?? 0);
  if (syncs && present && !confirm("This starts a sync, which sets the refs to the upstream's. Go on?")) throw new Error("The upstream was not changed");
  if (!present) await call(stored, "POST", "", { properties: { remotes: [remote] } });
  else if (url !== old?.remote_url || isUnsigned !== Boolean(old?.no_gpg_verify) || values.has("keys")) {
    await call(stored, "PUT", "remote", { remote_name: remote.name, properties: remote });
  }
  if (syncs) await call(stored, "POST", "sync", { properties: sync });
  return null;
}

/** @param {Json} stored @param {URLSearchParams} values @returns {Promise<Content>} */
export async function saveMirror(stored, values) {
  const present = (await manageIfOffered(stored, ""))?.properties;
  const url = typed(values, "url");
  const former = mirroredUrl({ mirror: { properties: present } });
  const needsUrl = ["hours", "refs", "unsigned", ...(stored.plugin === "ostree" ? ["keys"] : [])];
  if (!url && !former && needsUrl.some((name) => values.has(name))) throw new Error("The settings of a mirror need the upstream's URL");
  if (stored.plugin === "ostree") return saveOstree(stored, present, values);
  const [first, ...others] = present?.mirror_urls ?? present?.mirror_configs ?? [];
  const sources = stored.plugin === "yum" ? { mirror_urls: [url, ...others] } : { mirror_configs: [{ ...first, url, http_url: "" }, ...others] };
  // What is read has no passwords, so URLs are sent only if they change.
  const moved = url !== former && { mirror: Boolean(url), ...(url && sources) };
  const properties = { ...keyOf(values), ...moved, ...((url || former) && { sync_every_seconds: url ? secondsOf(values) : 0 }) };
  await call(stored, present ? "PUT" : "POST", "", { properties });
  return null;
}
