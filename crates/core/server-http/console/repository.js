// The page of a repository of any format, or of one of its directories.

import { aboutRepository } from "./about.js";
import { repositoryActions } from "./actions.js";
import { refusalOf } from "./admission.js";
import { contents, firstPage, marksFrom } from "./contents.js";
import { isMissing } from "./dialog.js";
import { card, section } from "./dom.js";
import { readEntries, referenceOf } from "./entries.js";
import { groupsOf } from "./group.js";
import { affectedImages } from "./guards.js";
import { heading } from "./heading.js";
import { installation } from "./installing.js";
import { address, overview } from "./overview.js";
import { packagePage, versionPage } from "./package.js";
import { isListedPrefix, withoutContent } from "./prefix.js";
import { mayPromoteImages } from "./selection.js";
import { syncState } from "./sync.js";
import { uploadButton } from "./uploading.js";
import { Deadline } from "./waiting.js";

/** @import { Content, View } from "./dom.js" */
/** @import { Page } from "./entries.js" */
/** @import { Order, Query } from "./listing.js" */
/** @import { ContentGroup } from "./types/openapi.d.ts" */
/** @import { Repository } from "./types/plugins.d.ts" */

/** So many of the newest images are tried for one that the user may pull. */
const TRIED_MAX = 10;

/** @param {View} view @returns {Promise<Content>} */
export async function repository(view) {
  let about;
  try {
    about = await aboutRepository(view.rest);
  } catch (error) {
    const page = (isMissing(error) || (await isListedPrefix(view, error))) && (await withoutContent(view));
    if (!page) throw error;
    return page;
  }
  /** @type {Query} */
  const query = { view: view.query.has("package") ? "packages" : usualView(about), ...Object.fromEntries(view.query) };
  if (query.package) return query.version ? versionPage(view, about, query) : packagePage(view, about, query);
  return query.directory ? directoryPage(view, about, query) : topPage(view, about, query);
}

/** @param {Repository} about */
function usualView({ plugin, presentation }) {
  if (!plugin) return "tags";
  return presentation?.shows === "packages" ? "packages" : "files";
}

/** Images cannot be sorted by size. @param {Query} query @returns {Order[]} */
const ordersOf = ({ view }) => [
  "newest",
  "oldest",
  "name",
  ["files", "packages"].includes(view) ? "largest" : "version",
];

/** @param {View} view @param {Repository} about @param {Query} query */
async function directoryPage(view, about, query) {
  const read = (/** @type {Query} */ chosen) => readEntries(about, chosen);
  const deadline = new Deadline();
  const [page, upload] = await Promise.all([
    firstPage(view, query, read),
    deadline.place(uploadButton(about, query.directory)),
  ]);
  return [
    heading(about, query, upload),
    contents(view, about, { query, page, read, orders: ordersOf(query) }),
    deadline.end,
  ];
}

/** @param {View} view @param {Repository} about @param {Query} query */
async function topPage(view, about, query) {
  const { session } = view;
  const isOfImages = !about.plugin;
  const read = (/** @type {Query} */ chosen) => readEntries(about, chosen);
  const groups = groupsOf(about);
  let page = await firstPage(view, query, read);
  if (isOfImages && view.query.size === 0 && page.total + page.others === 0) {
    const untagged = await read({ view: "untagged" });
    if (untagged.total > 0) {
      query.view = "untagged";
      view.query.set("view", query.view);
      page = untagged;
    }
  }
  const deadline = new Deadline();
  const commands = groups.then((all) =>
    isOfImages ? pulling(view, about, { query, page, groups: all }) : installation(view, about, {}, all),
  );
  const [upload, buttons, state, facts, usage, marks, mayPromote] = await Promise.all([
    deadline.place(uploadButton(about, "")),
    repositoryActions(about, query.filter ? null : page, groups),
    deadline.place(syncState(about)),
    deadline.place(overview(session, about, groups)),
    deadline.place(isOfImages ? commands : commands.then((content) => section("Use this repository", content))),
    isOfImages ? marksFrom(deadline, affectedImages(session, about.repository)) : undefined,
    isOfImages && mayPromoteImages(session, about),
  ]);
  const list = contents(view, about, { query, page, read, orders: ordersOf(query), marks, mayPromote });
  // The command for images names the newest one, and so belongs to the content.
  const body = isOfImages ? [usage, list] : [list, usage];
  return [
    heading(about, query, [upload, buttons]),
    address(about, Boolean(facts || (usage && !isOfImages))),
    state,
    body,
    facts,
    deadline.end,
  ];
}

/** The commands for the newest image that is not refused, whichever page of the list is open.
 * @param {View} view @param {Repository} about @param {{ query: Query, page: Page, groups: ContentGroup[] }} shown */
async function pulling(view, about, { query, page, groups }) {
  const isNewest = !query.filter && !query.offset && (query.sort ?? "newest") === "newest";
  const newest = isNewest ? page : await readEntries(about, { view: query.view });
  const images = query.view === "attachments" ? [] : newest.entries.slice(0, TRIED_MAX);
  /** @param {number} position */
  const commandsFor = (position) => {
    const { tag, digest, artifact_type } = images[position] ?? {};
    return installation(view, about, { tag, digest, artifact_type }, groups);
  };
  /** @type {Content} */
  let firstRefusal;
  for (const [position, image] of images.entries()) {
    const refusal = await refusalOf(referenceOf(image));
    firstRefusal ??= refusal;
    if (refusal) continue;
    const refused = images.slice(0, position).map(({ tag, digest }) => tag ?? digest?.slice(0, 19));
    return [
      await commandsFor(position),
      position > 0 && card("warn", `Newer, but refused to you: ${refused.join(", ")}.`),
    ];
  }
  return [await commandsFor(0), firstRefusal];
}
