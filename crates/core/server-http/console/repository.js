// A repository of any format, one of its directories, a package, or a version.

import { actions } from "./actions.js";
import { Refusal, get } from "./api.js";
import { details, isInstallable, refusalOf } from "./artifact.js";
import { commands } from "./commands.js";
import { card, empty, failure, h, later, link, nodes, path, shownName } from "./dom.js";
import { artifactQuery, entries } from "./entries.js";
import { affectedVersions, flawsOf } from "./guards.js";
import { counted, listing, pager, placeOf } from "./listing.js";
import { overview, resourceOf } from "./overview.js";
import { describe, versionsOf, withFormat } from "./package.js";
import { selection } from "./selection.js";
import { syncState, syncStatus } from "./sync.js";

/** @import { Content, Json, View } from "./dom.js" */
/** @typedef {(query: Record<string, string>) => Promise<Json>} Read */

const TRIED_MAX = 10;

/** @param {View} view */
export const repository = (view) =>
  get(`content/repository?${new URLSearchParams({ repository: view.rest })}`).then((about) => present(view, about), (error) => absent(view, error));

/** Images have no repository before their first push, but can have settings. A cache whose first pull has failed knows why.
 * @param {View} view @param {unknown} error */
async function absent({ rest: name, session }, error) {
  if (!(error instanceof Refusal && error.status === 404) || name.startsWith("artifacts/")) throw error;
  const resource = await resourceOf(session, name);
  // Whole settings are shown only to observers, and to those who may change them.
  const mayConfigure = session.may_administer || Boolean(resource?.source && !resource.upstream && !session.may_observe);
  const about = { repository: name, rights: mayConfigure ? ["create", "delete"] : [], may_configure: mayConfigure };
  const title = h("h1", {}, path(name));
  if (resource?.upstream) {
    return [title, overview(session, about), empty(`This is a cache: pull ${name}/IMAGE. `, link(placeOf("", { filter: `${name}/` }), "Show what it has stored"))];
  }
  if (await syncStatus(about)) return [title, await syncState(about), empty("The cache has stored nothing of this repository.")];
  if (!resource) throw error;
  return [title, empty("This name has no images yet. It is listed after the first push."), overview(session, about), commands(session, about, {})];
}

/** @param {View} view @param {Json} about */
async function present(view, about) {
  const usual = about.plugin ? (about.presentation?.shows === "packages" ? "packages" : "files") : "tags";
  /** @type {Record<string, string>} */
  const query = { view: view.query.has("package") ? "packages" : usual, ...Object.fromEntries(view.query) };
  // Links of 0.1.0 have it.
  delete query.after;
  const listsVersions = query.package && !query.version;
  if (listsVersions) query.sort ??= "version";
  const versions = listsVersions ? versionsOf(about, query.package) : null;
  const affected = query.package ? affectedVersions(view.session, about.repository, query.package) : null;
  /** @param {Record<string, string>} chosen */
  const read = async (chosen) => {
    const found = await get(`content/entries?${new URLSearchParams({ ...chosen, repository: about.repository })}`);
    if (!versions || chosen.version) return found;
    const page = withFormat(found, (await versions) ?? [], chosen);
    for (const one of page.entries) one.affected = affected?.then((all) => all.get(one.name), () => null);
    return page;
  };
  /** @param {Record<string, string>} chosen @param {Json} page */
  const shown = (chosen, page) => {
    const selected = chosen.view === "tags" ? selection(view.session, about, page.entries) : null;
    return [
      selected?.controls,
      entries(about.repository, chosen, page.entries, selected?.boxes) ?? (!page.is_partial && empty(chosen.filter ? "No name matches the filter." : "Nothing is stored here.")),
      pager(about.repository, chosen, page),
      otherViews(about, chosen, page),
    ];
  };
  /** @param {Record<string, string>} changed */
  const render = async (changed) => {
    const chosen = { view: query.view, ...changed };
    return shown(chosen, await read(chosen));
  };
  let page = await read(query);
  // All that was on the last page has been deleted.
  if (query.offset && page.entries.length === 0 && page.total > 0) {
    delete query.offset;
    view.query.delete("offset");
    page = await read(query);
  }
  if (!about.plugin && view.query.size === 0 && page.total + page.others === 0) {
    query.view = "untagged";
    view.query.set("view", query.view);
    page = await read(query);
  }
  const isTop = !query.package && !query.directory;
  const traits = [about.label, about.is_public ? "public" : "private", about.is_snapshot && "snapshot"];
  const top = [
    h("h1", {}, heading(about.repository, query)),
    h("div", { class: "about" }, traits.map((text) => text && h("span", { class: "badge" }, text)), isTop && actions(about, {})),
    about.is_unfinished && card("warn", "This snapshot is not finished, and may lack files. If it was interrupted, take it again under the same name."),
  ];
  const flaws = affected && later(affected.then((all) => flawsOf(all.get(query.version))));
  if (query.version) return [top, flaws, await version(view, about, page, shown(query, page))];
  /** @param {("newest" | "oldest" | "name" | "version" | "largest")[]} orders */
  const list = (orders) => listing(view, { label: "Filter by name", key: "filter", orders, first: shown(query, page) }, render);
  if (versions) {
    const isUnmarked = (await versions) === null && card("warn", "The plugin does not answer, so yanked and deprecated versions are not marked.");
    const best = ofPackage(view, about, query.package, read);
    const all = [h("h2", {}, "Versions"), isUnmarked, flaws, list(["version", "newest", "oldest", "largest"])];
    return [top, packagePage(about, best.then(({ subject }) => subject), later(best.then(({ content }) => content)), all)];
  }
  const isOfTags = ["tags", "attachments", "untagged"].includes(query.view);
  const images = await newest(about, query, page, read);
  return [
    top, isTop && [overview(view.session, about), later(syncState(about))],
    !query.directory && ofImages(view, about, images),
    list(["newest", "oldest", "name", isOfTags ? "version" : "largest"]),
  ];
}

/** @param {Json} about @param {Promise<Json | undefined>} subject The version to describe, with its main file first.
 * @param {Content} usage @param {Content} aside */
function packagePage(about, subject, usage, aside) {
  const described = subject.then((one) => one && describe(about, one, artifactQuery(one.files[0])));
  const quiet = described.catch(() => null);
  return [
    later(quiet.then((parts) => parts?.description)),
    usage,
    h("div", { class: "package" }, later(described.then((parts) => parts?.readme)), h("div", {}, later(quiet.then((parts) => parts?.details)), aside)),
  ];
}

/** The images that the command on top may be for, whichever page of the list is open.
 * @param {Json} about @param {Record<string, string>} query @param {Json} page @param {Read} read @returns {Promise<Json[]>} */
async function newest(about, { filter, sort, offset, ...query }, page, read) {
  if (about.plugin || query.view === "attachments") return [];
  /** @type {Json[]} */
  const all = (filter || offset || (sort ?? "newest") !== "newest" ? await read(query) : page).entries;
  return all.slice(0, TRIED_MAX).map(({ tag, digest, artifact_type }) => ({ tag, digest, artifact_type }));
}

/** The commands for the newest image, and if that turns out to be refused, for the newest that is not.
 * @param {View} view @param {Json} about @param {Json[]} images @returns {Content} */
function ofImages({ session }, about, images) {
  const usage = h("div", {}, commands(session, about, images[0] ?? {}));
  const refusal = (/** @type {Json} */ { tag, digest }) => refusalOf(new URLSearchParams({ stored: about.repository, ...(tag ? { tag } : { digest }) }));
  const check = async () => {
    const first = await refusal(images[0]);
    for (const [position, image] of first ? images.entries() : []) {
      if (position === 0 || (await refusal(image))) continue;
      usage.replaceChildren(...nodes(commands(session, about, image)));
      return card("warn", `Newer, but refused to you: ${images.slice(0, position).map(({ tag, digest }) => tag ?? digest.slice(0, 19)).join(", ")}.`);
    }
    return first;
  };
  return [usage, images.length > 0 && later(check())];
}

/** The version to offer, and its commands: the tag `latest`, or else the highest that can be installed.
 * @param {View} view @param {Json} about @param {string} name @param {Read} read @returns {Promise<{ subject?: Json, content: Content }>} */
async function ofPackage({ session }, about, name, read) {
  const query = { view: "packages", package: name };
  const passed = [];
  let withheld;
  let usage;
  let subject;
  /** @type {Json[]} */
  const all = (await read({ ...query, sort: "version" })).entries;
  const own = all.filter((one) => !one.is_fetched);
  const rank = (/** @type {Json} */ { name: version, tags, mark }) => {
    if (tags?.includes("latest")) return 0;
    if (["deprecated", "retracted", "incomplete", "hidden"].includes(mark?.word)) return 3;
    return /[-.\d](alpha|beta|pre|preview|rc)(\b|\d)/i.test(version) ? 2 : 1;
  };
  for (const { name: version, mark, is_fetched: isFetched } of (own.length > 0 ? own : all).toSorted((one, other) => rank(one) - rank(other)).slice(0, TRIED_MAX)) {
    const files = (await read({ ...query, version, sort: "largest" })).entries;
    const isUnusable = isFetched && ["yanked", "withheld"].includes(mark?.word);
    if (!isUnusable && (await isInstallable(files.map(artifactQuery)))) {
      // A client may need just the file that is refused, as it needs a jar beside its POM.
      subject = { package: name, version, files };
      usage = [commands(session, about, subject), await refusalOf(artifactQuery(files[0]))];
      break;
    }
    if (mark?.word === "withheld") withheld ??= card("warn", mark.reason);
    else passed.push(version);
  }
  const content = [
    withheld,
    passed.length > 0 && card("warn", `Yanked, or refused to you: ${passed.join(", ")}.`),
    own.length > 0 && own.length < all.length && card("warn", "This name is published here, so clients get the upstream's versions only if the repository merges it."),
    usage,
  ];
  return { subject, content };
}

/** @param {View} view @param {Json} about @param {Json} page @param {Content} files */
async function version(view, about, page, files) {
  /** @type {Json[]} */
  const all = page.entries;
  if (all.length === 0) return files;
  const subject = { package: view.query.get("package") ?? "", version: view.query.get("version") ?? "" };
  const isWhole = all.length === page.total && !page.is_partial && !view.query.has("filter");
  const bySize = all.toSorted((one, other) => other.bytes - one.bytes);
  const [refusal, rest] = await details(view, bySize.map(artifactQuery)).catch((error) => [null, failure(error)]);
  const usage = [
    refusal,
    (!refusal || (await isInstallable(bySize.map(artifactQuery)))) && commands(view.session, about, { ...subject, files: all }),
    actions(about, isWhole ? { ...subject, files: all.map(({ name, stored }) => ({ name, stored })) } : subject),
    files,
  ];
  const main = [h("h2", {}, `About ${bySize[0].name.split("/").pop()}`), rest];
  return [packagePage(about, Promise.resolve({ ...subject, files: bySize }), usage, null), main];
}

/** Each level but the last is a link. @param {string} name @param {Record<string, string>} query */
function heading(name, query) {
  const directories = query.directory?.split("/").filter(Boolean) ?? [];
  /** @type {[string, Record<string, string>][]} */
  const levels = [[shownName(name), {}]];
  directories.forEach((one, depth) => levels.push([one, { view: "files", directory: directories.slice(0, depth + 1).join("/") }]));
  if (query.package) levels.push([query.package, { package: query.package }]);
  if (query.version) levels.push([query.version, {}]);
  if (["attachments", "untagged"].includes(query.view)) levels.push([query.view, {}]);
  return levels.map(([text, place], depth) => {
    const shown = h("bdi", {}, path(text));
    return depth + 1 < levels.length ? [link(placeOf(name, place), shown), h("span", { class: "faint" }, " › ")] : shown;
  });
}

/** Links to what this view leaves out. @param {Json} about @param {Record<string, string>} query @param {Json} page */
function otherViews(about, query, { others }) {
  const to = (/** @type {string} */ view, /** @type {string} */ text) => link(placeOf(about.repository, { view }), text);
  const note = (/** @type {Content[]} */ ...content) => h("p", { class: "faint" }, content);
  if (query.view === "tags") {
    return note("See also ", to("untagged", "images without a tag"), others > 0 && [", and ", to("attachments", counted(others, "tag")), " of signatures and other attachments"], ".");
  }
  if (query.view === "packages" && others > 0) return note(`Not listed: ${counted(others, "file")} without a version. `, to("files", "Show all files"));
  return query.view === "files" && !about.presentation && note("No plugin describes this repository. Its ", to("tags", "tags"), " may have more than files.");
}
