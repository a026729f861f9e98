// The page of one artifact: an image, an index, another OCI artifact, or a plugin's file.

import { aboutRepository } from "./about.js";
import { fileActions, imageActions } from "./actions.js";
import { deprecation, loadArtifact, refusal, yank } from "./admission.js";
import { attachments, byDigest, sibling } from "./attachments.js";
import { blockButton } from "./blocking.js";
import {
  card,
  code,
  faint,
  h,
  later,
  link,
  path,
  section,
  short,
  shownName,
  size,
  table,
  when,
  withCommas,
} from "./dom.js";
import { downloadButton } from "./download.js";
import { definitions, facts, folded } from "./facts.js";
import { groupLinks, groupsOf } from "./group.js";
import { scanOf } from "./guards.js";
import { besideButtons } from "./heading.js";
import { installation } from "./installing.js";
import { placeOf } from "./listing.js";
import { Deadline } from "./waiting.js";

/** @import { Reference } from "./admission.js" */
/** @import { Content, View } from "./dom.js" */
/** @import { ArtifactDetails, ArtifactLayer, ArtifactPlatform, ArtifactPush, Session } from "./types/openapi.d.ts" */
/** @import { Repository } from "./types/plugins.d.ts" */

const OPEN_TAGS_MAX = 20;
const SIBLINGS_MAX = 12;

/** @param {View} view @returns {Promise<Content>} */
export async function artifact(view) {
  const { query, session } = view;
  const [tag, digest, name] = ["tag", "digest", "name"].map((key) => query.get(key) ?? undefined);
  const reference = { stored: query.get("stored") ?? "", tag, digest, name };
  const found = await loadArtifact(reference);
  const about = await aboutRepository(found.repository);
  const { file } = found;
  const release = { package: file?.package ?? undefined, version: file?.version ?? undefined };
  // The plugin would take the name of any other for another file, so the registry's own client gets that one.
  const named = file?.is_named && about.presentation ? { name: file.name, stored: found.stored, ...release } : null;
  const image = { tag, stored: found.stored, digest: found.digest, artifact_type: found.artifact_type };
  const groups = !about.plugin || named?.package ? groupsOf(about, named?.package) : Promise.resolve([]);
  // A plugin has commands for its files, and none for what is attached to them.
  const isUsable = (file || !about.presentation) && !yank(found) && (found.content || found.is_cached);
  const usage = async () =>
    isUsable && installation(view, named ? about : { ...about, presentation: null }, named ?? image, await groups);
  const deadline = new Deadline();
  const [commands, flaws, inGroups] = await Promise.all([
    deadline.place(usage()),
    !about.plugin && deadline.place(scanOf(session, found.stored, found.digest)),
    !about.plugin && groups.then((all) => groupLinks(all, tag && `:${tag}`)),
  ]);
  // Deleting a platform would break its index.
  const isPlatform = !tag && found.indexes.length > 0;
  const buttons = [
    file && found.content && downloadButton(file.name, { stored: found.stored, digest: file.digest }),
    !about.plugin && blockButton(session, about, { tag, digest: found.digest }),
    !isPlatform &&
      (named
        ? fileActions({ ...about, may_copy: about.may_copy && !found.admission.reason }, named)
        : imageActions(about, image)),
  ];
  return [
    h("h1", {}, path(titleOf(found, tag))),
    besideButtons(whereabouts(about, release), buttons),
    refusal(session, found, reference) ?? yank(found),
    summary(found, tag, inGroups),
    commands,
    flaws,
    parts(found),
    deadline.end,
  ];
}

/** For the page of a version: why its main file should not be used, and the rest without heading, commands and buttons.
 * @param {Session} session @param {Reference[]} files The main one first.
 * @returns {Promise<{ notice: Content, isRefused: boolean, rest: Content }>} */
export async function details(session, [main, ...others]) {
  const found = await loadArtifact(main);
  return {
    notice: refusal(session, found, main) ?? yank(found) ?? deprecation(found),
    isRefused: Boolean(found.admission.reason),
    rest: [summary(found, main.tag, null), parts(found), !hasFacts(found) && later(factsAmong(others))],
  };
}

/** @param {ArtifactDetails} found @param {string | undefined} tag */
function titleOf({ file, repository, digest }, tag) {
  if (file) return file.package ? (file.name.split("/").pop() ?? "") : file.name;
  return tag ? `${shownName(repository)}:${tag}` : `${shownName(repository)}@${digest.slice(0, 19)}…`;
}

/** @param {Repository} about @param {{ package?: string, version?: string }} release */
const whereabouts = ({ repository, label }, release) =>
  h(
    "span",
    { class: "lines" },
    mark("", label),
    " in ",
    link(placeOf(repository), path(shownName(repository))),
    release.package && [
      " · ",
      link(placeOf(repository, release), [release.package, release.version].filter(Boolean).join(" ")),
    ],
  );

/** @param {ArtifactDetails} found @param {string | undefined} tag @param {Content} inGroups */
function summary(found, tag, inGroups) {
  const { file, content, push } = found;
  const others = file ? [] : found.tags.filter((other) => other !== tag);
  const tags = () => withCommas(others.map((other) => sibling(found, { tag: other }, other)));
  const bytes = file ? file.bytes : content?.bytes || null;
  const downloads = found.downloads > 0 && [found.downloads.toLocaleString(), ", the last ", when(found.last_download)];
  const all = definitions([
    ["Digest", code(file?.digest ?? found.digest)],
    ["Type", !file && !content?.platform && code(found.artifact_type ?? found.media_type)],
    ["Platform", content?.platform],
    ["Size", bytes !== null && size(bytes)],
    [tag ? "Other tags" : "Tags", others.length > OPEN_TAGS_MAX ? folded(`${others.length} tags`, tags) : tags()],
    ["In groups", inGroups],
    ["In the index", withCommas(found.indexes.map((digest) => byDigest(found, digest)))],
    ["Attached to", content?.subject && byDigest(found, content.subject)],
    [found.is_cached ? "Fetched" : "Pushed", found.is_cached ? when(push.time) : pushed(push)],
    [file ? "Last stored" : "Tag last pushed", !found.is_cached && found.tagged !== push.time && when(found.tagged)],
    ["Downloads", downloads || "None counted"],
    ["Admission", admitted(found)],
  ]);
  return [found.omissions.map((sentence) => card("warn", sentence)), boxed(all)];
}

/** @param {ArtifactPush} push */
function pushed({ time, is_recorded: isRecorded, principal, plugin }) {
  if (principal) return [when(time), " by ", h("bdi", {}, principal), plugin && faint(` through the plugin ${plugin}`)];
  return [when(time), " ", faint(isRecorded ? "(log in to see by whom)" : "(by whom was not recorded)")];
}

/** @param {ArtifactDetails} found */
function admitted({ admission: { verdict }, content }) {
  if (verdict === "no_policy") return "You may pull it. No guard covers it, and this core has no admission policy.";
  if (verdict !== "admitted") return null;
  return content?.manifests.some((one) => one.admission?.reason)
    ? [mark("warn", "in part"), " You may pull the index, but not all that it lists."]
    : [mark("good", "admitted"), " Admission lets you pull it."];
}

/** What it consists of, and what is attached to it. @param {ArtifactDetails} found */
function parts(found) {
  const { content, file } = found;
  if (!content) return attachments(found);
  return [
    section("Platforms", platforms(found, content.manifests)),
    attachments(found),
    file
      ? raw("Raw facts", content.facts)
      : section(content.platform ? "Configuration" : "Facts", boxed(facts(content.facts))),
    section("Labels", boxed(facts(content.labels))),
    file ? raw("Annotations", content.annotations) : section("Annotations", boxed(facts(content.annotations))),
    section("Layers", (!file || content.layers.length > 1) && layers(found, content.layers)),
  ];
}

/** @param {ArtifactDetails} found @param {ArtifactPlatform[]} all */
function platforms(found, all) {
  /** @param {ArtifactPlatform} one */
  const row = ({ digest, platform, bytes, admission }) => {
    const name = platform ?? "No platform";
    if (!admission) return [name, short(digest), faint("Not stored here")];
    const state = admission.reason ? [mark("bad", admission.verdict), " ", admission.reason] : size(bytes ?? 0);
    return [sibling(found, { digest }, name), short(digest), state];
  };
  return table(["Platform", "Digest", "Size"], all.map(row));
}

/** A layer with a title is a file. @param {ArtifactDetails} found @param {ArtifactLayer[]} all */
function layers({ stored }, all) {
  const hasFiles = all.some(({ title }) => title);
  /** @param {ArtifactLayer} one */
  const row = ({ digest, bytes, title, created_by: step, media_type: type }) => [
    short(digest),
    h("span", { class: "whole" }, size(bytes)),
    title ? h("span", { class: "lines" }, path(title)) : h("pre", {}, step ?? type),
    ...(hasFiles ? [title && downloadButton(title, { stored, digest })] : []),
  ];
  return table(["Layer", "Size", "Content", ...(hasFiles ? ["File"] : [])], all.map(row));
}

/** Whether it has more than those that every file of a format has. @param {ArtifactDetails} found */
const hasFacts = ({ content }) =>
  Object.keys(content?.facts ?? {}).some((name) => !["checksums", "group", "published"].includes(name));

/** Those of the first file that has some, as a POM has them for its jar. @param {Reference[]} files */
async function factsAmong(files) {
  for (const file of files.slice(0, SIBLINGS_MAX)) {
    const found = await loadArtifact(file);
    if (found.content && hasFacts(found))
      return raw(`Raw facts of ${file.name?.split("/").pop()}`, found.content.facts);
  }
  return null;
}

/** @param {Content} content */
const boxed = (content) => content && card("", content);

/** @param {string} title @param {Record<string, unknown>} all */
const raw = (title, all) => Object.keys(all).length > 0 && folded(title, () => boxed(facts(all)));

/** @param {string} tone @param {string} text */
const mark = (tone, text) => h("span", { class: `badge ${tone}` }, text);
