// The page of one artifact: an image, an index, another OCI artifact, or a plugin's file.

import { actions } from "./actions.js";
import { get, send } from "./api.js";
import { commands } from "./commands.js";
import { card, code, empty, failure, h, later, link, path, save, short, shownName, size, table, when } from "./dom.js";
import { definitions, facts, folded } from "./facts.js";
import { scanOf } from "./guards.js";

/** @import { Content, Json, View } from "./dom.js" */

const OPEN_TAGS_MAX = 20;
const SIBLINGS_MAX = 12;

/** A browser holds a download in memory. Larger ones are for clients. */
const DOWNLOAD_BYTES_MAX = 256 * 2 ** 20;

/** @type {Record<string, string>} */
const KINDS = { sbom: "SBOM", attestation: "Attestation", report: "Report" };

/** @param {URLSearchParams} query */
const load = (query) => get(`content/artifact?${new URLSearchParams([...query].filter(([key]) => ["stored", "tag", "digest", "name"].includes(key)))}`);

/** @param {Json} found @param {Json} reference @param {Content} text */
const sibling = ({ stored }, reference, text) => link(`artifact?${new URLSearchParams({ stored, ...reference })}`, text);

/** @param {Json} found @param {string} digest */
const byDigest = (found, digest) => sibling(found, { digest }, short(digest));

/** @param {string} title @param {Content} content */
const section = (title, content) => content && [h("h2", {}, title), content];

/** @param {Content} content */
const boxed = (content) => content && card("", content);

/** @param {string} title @param {Json} all */
const raw = (title, all) => Object.keys(all).length > 0 && folded(title, () => boxed(facts(all)));

/** Empty if the user may not have them. @param {URLSearchParams} query @returns {Promise<Json>} */
export const factsOf = async (query) => (await load(query)).content?.facts ?? {};

/** @param {...Content} content */
const faint = (...content) => h("span", { class: "faint" }, content);

/** @param {string} tone @param {string} text */
const mark = (tone, text) => h("span", { class: `badge ${tone}` }, text);

/** @param {Content[]} items */
const listed = (items) => items.length > 0 && items.map((item, position) => [position > 0 && ", ", item]);

/** @param {Json} push */
function pushed({ time, is_recorded, principal, plugin }) {
  if (principal) return [when(time), " by ", h("bdi", {}, principal), plugin && faint(` through the plugin ${plugin}`)];
  return [when(time), " ", faint(is_recorded ? "(log in to see by whom)" : "(by whom was not recorded)")];
}

/** @param {Json} push */
const attached = ({ time, principal }) => [when(time), principal && h("div", { class: "faint lines" }, principal)];

/** The policy's text is for operators. @param {Json} found @param {URLSearchParams} query @param {Json} session */
function rules({ stored, digest }, query, { may_administer, may_observe }) {
  const url = `/v2/${stored}/manifests/${query.get("tag") ?? digest}`;
  return (may_administer || may_observe) && [" ", link(`try?${new URLSearchParams({ url })}`, "Show the deciding rules")];
}

/** @param {Json} found @param {Content} why */
function refusal({ admission: { verdict, reason }, is_cached }, why) {
  if (!reason) return null;
  const title = verdict === "refused" ? "You cannot pull this" : "Pulls fail at present";
  const more = is_cached && " This is judged by what the cache has stored. A pull first fetches the upstream's signatures.";
  return card("bad", h("strong", {}, title), ": ", reason, h("div", { class: "faint" }, "So its content is not shown.", more, why));
}

/** @param {Json} found */
const deprecation = ({ content, file }) => file && typeof content?.facts.deprecated === "string" && card("warn", "This version is deprecated: ", content.facts.deprecated);

/** Why a command that a list offers would fail, or should not be used. The list does not depend on it. @param {URLSearchParams} query */
export const refusalOf = (query) => load(query).then(
  (found) => {
    const { admission: { reason }, is_cached, file } = found;
    if (!reason || is_cached) return deprecation(found);
    return card("warn", file ? ["You cannot pull ", path(file.name.split("/").pop()), ": "] : "This pull fails at present: ", reason);
  },
  () => null,
);

/** @param {Json} found */
function admitted({ admission: { verdict }, content }) {
  if (verdict === "no_policy") return "You may pull it. No guard covers it, and this core has no admission policy.";
  if (verdict !== "admitted") return null;
  const isPartly = content.manifests.some((/** @type {Json} */ one) => one.admission?.reason);
  return isPartly ? [mark("warn", "in part"), " You may pull the index, but not all that it lists."] : [mark("good", "admitted"), " Admission lets you pull it."];
}

/** @param {Json} found @param {string | null} tag */
function summary(found, tag) {
  const { file, content, push } = found;
  /** @type {string[]} */
  const others = file ? [] : found.tags.filter((/** @type {string} */ other) => other !== tag);
  const tags = () => listed(others.map((other) => sibling(found, { tag: other }, other)));
  const bytes = file ? file.bytes : content?.bytes || null;
  return definitions([
    ["Digest", code(file?.digest ?? found.digest)],
    ["Type", !file && !content?.platform && code(found.artifact_type ?? found.media_type)],
    ["Platform", content?.platform],
    ["Size", bytes !== null && size(bytes)],
    [tag ? "Other tags" : "Tags", others.length > OPEN_TAGS_MAX ? folded(`${others.length} tags`, tags) : tags()],
    ["In the index", listed(found.indexes.map((/** @type {string} */ digest) => byDigest(found, digest)))],
    ["Attached to", content?.subject && byDigest(found, content.subject)],
    [found.is_cached ? "Fetched" : "Pushed", found.is_cached ? when(push.time) : pushed(push)],
    [file ? "Last stored" : "Tag last pushed", !found.is_cached && found.tagged !== push.time && when(found.tagged)],
    ["Downloads", found.downloads > 0 ? [found.downloads.toLocaleString(), ", the last on ", when(found.last_download)] : "None counted"],
    ["Admission", admitted(found)],
  ]);
}

/** A link would not carry the login. @param {Json} found @param {Json} layer @param {string} kind */
function download({ stored }, { digest, title, media_type, bytes }, kind) {
  if (bytes > DOWNLOAD_BYTES_MAX) return faint("Too large for a browser");
  const ending = media_type.match(/[+/](json|xml)$/)?.[1];
  const name = title?.split("/").pop() || `${kind}-${digest.split(":")[1].slice(0, 12)}${ending ? `.${ending}` : ""}`;
  const button = h("button", { type: "button", "aria-label": `Download ${name}` }, "Download");
  button.addEventListener("click", async () => {
    button.nextElementSibling?.remove();
    button.disabled = true;
    try {
      const answer = await send(`api/v1/content/blob?${new URLSearchParams({ stored, digest })}`);
      save(await answer.blob(), name);
    } catch (error) {
      button.after(failure(error));
    }
    button.disabled = false;
  });
  return button;
}

/** @param {Json} found @param {Json} attachment */
function about(found, { subject }) {
  if (subject === found.digest) return null;
  const platform = found.content?.manifests.find((/** @type {Json} */ one) => one.digest === subject)?.platform;
  return h("div", { class: "faint whole" }, "of ", sibling(found, { digest: subject }, found.indexes.includes(subject) ? "the index" : (platform ?? short(subject))));
}

/** @param {Json} attachment */
const signers = ({ verified_by }) => (verified_by.length > 0 ? [mark("good", "verified"), " key ", listed(verified_by.map(code))] : mark("warn", "not verified"));

/** @param {Json} found @param {Json[]} all */
function signatures(found, all) {
  if (all.length === 0) return !found.file && empty(found.is_cached ? "The cache has stored no signature of it." : "It has no signature.");
  all.sort((one, other) => other.verified_by.length - one.verified_by.length);
  const rows = all.map((one) => [signers(one), [byDigest(found, one.manifest), about(found, one)], attached(one.push)]);
  const cause = found.has_keys ? "none of this core's keys confirms it" : "this core has no keys";
  const note = h("p", { class: "faint" }, `Not verified: ${cause} (`, code("admission.keys"), "). Anybody who may push can attach such a signature.");
  return [table(["Signed by", "Signature", "Attached"], rows), all.some((one) => one.verified_by.length === 0) && note];
}

/** @param {Json} found @param {Json[]} all */
function reports(found, all) {
  all.sort((one, other) => Date.parse(other.push.time) - Date.parse(one.push.time));
  const rows = all.map((one) => {
    const notes = Object.entries(one.annotations).filter(([key]) => !/^(dev\.sigstore\.bundle\.|org\.opencontainers\.image\.created$)/.test(key));
    return [
      [h("span", { class: "whole" }, sibling(found, { digest: one.manifest }, KINDS[one.kind] ?? one.kind)), about(found, one)],
      one.admission.reason ?? [one.layer?.title && h("div", { class: "lines" }, one.layer.title), code(one.content_type), facts(Object.fromEntries(notes))],
      signers(one),
      attached(one.push),
      one.layer && h("span", { class: "whole" }, size(one.layer.bytes)),
      one.layer && download(found, one.layer, one.kind),
    ];
  });
  return table(["Kind", "Content", "Signed by", "Attached", "Size", "File"], rows);
}

/** @param {Json} found @param {Json[]} all */
function platforms(found, all) {
  const rows = all.map(({ digest, platform, bytes, admission }) => [
    admission ? sibling(found, { digest }, platform ?? "No platform") : (platform ?? "No platform"),
    short(digest),
    admission?.reason ? [mark("bad", admission.verdict), " ", admission.reason] : admission ? size(bytes) : faint("Not stored here"),
  ]);
  return table(["Platform", "Digest", "Size"], rows);
}

/** @param {Json[]} all */
function layers(all) {
  const content = (/** @type {Json} */ one) => (one.title ? h("span", { class: "lines" }, path(one.title)) : h("pre", {}, one.created_by ?? one.media_type));
  return table(["Layer", "Size", "Content"], all.map((one) => [short(one.digest), h("span", { class: "whole" }, size(one.bytes)), content(one)]));
}

/** @param {Json} found @param {URLSearchParams} query @param {Content} [usage] */
function describe(found, query, usage) {
  const { content } = found;
  /** @type {Json[]} */
  const attachments = found.attachments;
  return [
    found.omissions.map((/** @type {string} */ sentence) => card("warn", sentence)),
    boxed(summary(found, query.get("tag"))),
    usage,
    content && section("Platforms", platforms(found, content.manifests)),
    section("Signatures", signatures(found, attachments.filter((one) => one.kind === "signature"))),
    section("Reports and SBOMs", reports(found, attachments.filter((one) => one.kind !== "signature"))),
    content && [
      found.file ? raw("Raw facts", content.facts) : section(content.platform ? "Configuration" : "Facts", boxed(facts(content.facts))),
      section("Labels", boxed(facts(content.labels))),
      found.file ? raw("Annotations", content.annotations) : section("Annotations", boxed(facts(content.annotations))),
      section("Layers", (!found.file || content.layers.length > 1) && layers(content.layers)),
    ],
  ];
}

/** @param {Json} found */
function yank({ content, file }) {
  const isYanked = content?.facts.yanked === true || Object.keys(content?.annotations ?? {}).some((key) => key.endsWith(".yanked"));
  return file && isYanked && card("warn", "This is yanked, so clients do not choose it.");
}

/** In doubt, yes. Admission judges each file of a version by itself. @param {URLSearchParams[]} queries */
export async function isInstallable(queries) {
  for (const query of queries) {
    const found = await load(query).catch(() => null);
    if (!found || (found.admission.verdict !== "refused" && !yank(found))) return true;
  }
  return false;
}

/** Whether it has more than those that every file of a format has. @param {Json} found */
const hasFacts = ({ content }) => Object.keys(content?.facts ?? {}).some((name) => !["checksums", "group", "published"].includes(name));

/** Those of the first file that has some, as a POM has them for its jar. @param {URLSearchParams[]} queries */
async function factsAmong(queries) {
  for (const query of queries.slice(0, SIBLINGS_MAX)) {
    const found = await load(query);
    if (hasFacts(found)) return raw(`Raw facts of ${found.file.name.split("/").pop()}`, found.content.facts);
  }
  return null;
}

/** For the page of a version: why its file cannot be pulled, and the rest without heading, commands and actions.
 * @param {View} view @param {URLSearchParams[]} queries The main file first. @returns {Promise<Content[]>} */
export async function details({ session }, [query, ...others]) {
  const found = await load(query);
  return [refusal(found, rules(found, query, session)) ?? (yank(found) || deprecation(found)), [describe(found, query), !hasFacts(found) && later(factsAmong(others))]];
}

/** @param {View} view @returns {Promise<Content>} */
export async function artifact({ query, session }) {
  const found = await load(query);
  const { file, stored, digest } = found;
  const repository = await get(`content/repository?${new URLSearchParams({ repository: found.repository })}`);
  const name = shownName(found.repository);
  const tag = query.get("tag");
  const release = file?.package && { package: file.package, ...(file.version && { version: file.version }) };
  // The plugin would take the name of any other for another file, so the registry's own client gets that one.
  const isNamed = file?.is_named && repository.presentation;
  const subject = isNamed ? { name: file.name, stored, ...release } : { ...(tag && { tag }), stored, digest, artifact_type: found.artifact_type };
  const home = `repositories/${found.repository}`;
  // A plugin has commands for its files, and none for what is attached to them.
  const isUsable = Boolean(file || !repository.presentation);
  // Deleting a platform would break its index.
  const isPlatform = !tag && found.indexes.length > 0;
  return [
    h("h1", {}, path((release ? file.name.split("/").pop() : file?.name) ?? (tag ? `${name}:${tag}` : `${name}@${digest.slice(0, 19)}…`))),
    h("p", { class: "lines" }, mark("", repository.label), " in ", link(home, path(name)), release && [" · ", link(`${home}?${new URLSearchParams(release)}`, Object.values(release).join(" "))]),
    isUsable && !isPlatform && actions(repository, subject),
    refusal(found, rules(found, query, session)) ?? yank(found),
    !repository.plugin && later(scanOf(session, stored, digest)),
    describe(found, query, isUsable && !yank(found) && (found.content || found.is_cached) && commands(session, isNamed ? repository : { ...repository, presentation: null }, subject)),
  ];
}
