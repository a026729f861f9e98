// The pages of a package and of one of its versions.

import { aboutRepository } from "./about.js";
import { packageActions, versionActions } from "./actions.js";
import { isInstallable, refusalOf, refusedAmong } from "./admission.js";
import { get } from "./api.js";
import { details } from "./artifact.js";
import { blockButton } from "./blocking.js";
import { contents, firstPage, marksFrom, shownPage } from "./contents.js";
import { describe, versionsOf, withFormat } from "./description.js";
import { card, failure, h, section } from "./dom.js";
import { readEntries, referenceOf } from "./entries.js";
import { groupsOf } from "./group.js";
import { affectedVersions, flawsOf } from "./guards.js";
import { heading } from "./heading.js";
import { chosenGroup, installation } from "./installing.js";
import { placeOf } from "./listing.js";
import { Deadline } from "./waiting.js";

/** @import { Read } from "./contents.js" */
/** @import { Described } from "./description.js" */
/** @import { Content, View } from "./dom.js" */
/** @import { Entry } from "./entries.js" */
/** @import { Query } from "./listing.js" */
/** @import { AffectedVersion, ContentEntry, ContentGroup } from "./types/openapi.d.ts" */
/** @import { Repository } from "./types/plugins.d.ts" */

/**
 * A version with its files, the main one first.
 * @typedef {{ package: string, version: string, files: ContentEntry[] }} Chosen
 */

/** So many of the highest versions are tried for one that the user can install. */
const TRIED_MAX = 10;

/** @param {View} view @param {Repository} about @param {Query} query @returns {Promise<Content>} */
export async function packagePage(view, about, query) {
  const name = query.package;
  query.sort ??= "version";
  const versions = versionsOf(about, name);
  const groups = groupsOf(about, name);
  /** @type {Read} */
  const read = async (chosen) => withFormat(await readEntries(about, chosen), (await versions) ?? [], chosen);
  const page = await firstPage(view, query, read);
  const moved = page.total === 0 && (await inMember(view, about, query));
  if (moved) return packagePage(moved.view, moved.about, moved.query);

  const isTop = !query.filter && !query.offset && query.sort === "version";
  const highest = isTop ? page : await read({ view: "packages", package: name, sort: "version" });
  const affected = affectedThrough(view, about, name, groups);
  const offer = affected.catch(() => new Map()).then((known) => versionToOffer(about, name, highest.entries, known));
  const usage = offer.then(async ({ chosen, notes }) => {
    if (!chosen) return notes;
    // A client may need just the file that is refused, as it needs a jar beside its POM.
    const refusal = refusalOf(referenceOf(chosen.files[0]));
    return [notes, await installation(view, about, chosen, await groups), await refusal];
  });
  const deadline = new Deadline();
  const [described, commands, marks, unchecked] = await Promise.all([
    placed(
      deadline,
      offer.then(({ chosen }) => chosen && describe(about, chosen)),
    ),
    deadline.place(usage),
    marksFrom(deadline, affected),
    // Without this error, a list without marks would look like one without flaws.
    deadline.place(affected.then(() => null)),
  ]);
  // Versions that were published here may be below the highest page.
  const hasOwnVersions = highest.entries.some((one) => !one.is_fetched) || highest.next !== null;
  const list = [
    h("h2", {}, "Versions"),
    (await versions) === null &&
      card("warn", "The plugin does not answer, so yanked and deprecated versions are not marked."),
    unchecked,
    contents(view, about, { query, page, read, marks, orders: ["version", "newest", "oldest", "largest"] }),
  ];
  return [
    heading(about, query, packageActions(about, name, hasOwnVersions)),
    described.description,
    commands,
    columns(described, list),
    deadline.end,
  ];
}

/** @param {View} view @param {Repository} about @param {Query} query @returns {Promise<Content>} */
export async function versionPage(view, about, query) {
  const release = { package: query.package, version: query.version };
  const groups = groupsOf(about, release.package);
  const page = await firstPage(view, query, (chosen) => readEntries(about, chosen));
  const moved = page.total === 0 && (await inMember(view, about, query));
  if (moved) return versionPage(moved.view, moved.about, moved.query);
  if (page.entries.length === 0) return [heading(about, query, null), shownPage(about, query, page, {})];

  const chosen = { ...release, files: page.entries.toSorted((one, other) => other.bytes - one.bytes) };
  const references = chosen.files.map(referenceOf);
  const isWhole = page.entries.length === page.total && !page.is_partial && !query.filter;
  const main = await details(view.session, references).catch((error) => ({
    notice: null,
    isRefused: false,
    rest: failure(error),
  }));
  const usage = async () =>
    (!main.notice || (await isInstallable(references))) && installation(view, about, chosen, await groups);
  const flaws = affectedThrough(view, about, release.package, groups).then((all) => flawsOf(all.get(release.version)));
  const deadline = new Deadline();
  const [described, commands, knownFlaws, buttons, refused] = await Promise.all([
    placed(deadline, describe(about, chosen, main.isRefused)),
    deadline.place(usage()),
    deadline.place(flaws),
    // A promotion of what is refused would fail.
    versionActions({ ...about, may_copy: about.may_copy && !main.isRefused }, release, isWhole ? page : null).catch(
      failure,
    ),
    main.isRefused ? refusedAmong(references) : undefined,
  ]);
  return [
    heading(about, query, [blockButton(view.session, about, release), buttons]),
    described.description,
    main.notice,
    commands,
    knownFlaws,
    section("Files", shownPage(about, query, page, { refused })),
    columns(described, null),
    section(`About ${chosen.files[0].name.split("/").pop()}`, main.rest),
    deadline.end,
  ];
}

/** @param {View} view @param {Repository} about @param {string} name @param {Promise<ContentGroup[]>} groups */
const affectedThrough = async (view, about, name, groups) =>
  affectedVersions(view.session, about.repository, name, chosenGroup(view, about, await groups));

/** A group shows a package on the page of the member that has it, so this changes the URL to that page.
 * @param {View} view @param {Repository} group @param {Query} query */
async function inMember(view, group, query) {
  if (group.source !== "group") return null;
  const member = await memberWith(group, query.package);
  if (!member || member === group.repository) return null;
  const about = await aboutRepository(member);
  const changed = { ...query, through: group.repository };
  if (!view.signal.aborted) history.replaceState(null, "", `#/${placeOf(member, changed)}`);
  return { view: { ...view, rest: member, query: new URLSearchParams(changed) }, about, query: changed };
}

/** The core lists only the members that the group asks for the package. @param {Repository} group @param {string} name */
async function memberWith({ repository }, name) {
  const page = await get("content/entries", {
    repository,
    view: "packages",
    package: name,
    members: true,
    sort: "version",
  });
  return page.entries[0]?.member;
}

/** @param {Deadline} deadline @param {Promise<Described | undefined>} coming @returns {Promise<Described>} */
async function placed(deadline, coming) {
  // One of the parts is enough to show a failure.
  const quiet = coming.catch(() => undefined);
  const [description, readme, summary] = await Promise.all([
    deadline.place(quiet.then((parts) => parts?.description)),
    deadline.place(coming.then((parts) => parts?.readme)),
    deadline.place(quiet.then((parts) => parts?.summary)),
  ]);
  return { description, readme, summary };
}

/** @param {Described} described @param {Content} aside */
const columns = ({ readme, summary }, aside) =>
  h("div", { class: "package" }, h("div", {}, readme), h("div", {}, summary, aside));

/** The lower, the sooner it is offered. @param {Entry} version */
function rank({ name, tags, mark }) {
  if (tags?.includes("latest")) return 0;
  if (mark && ["deprecated", "retracted", "incomplete", "hidden"].includes(mark.word)) return 3;
  return /[-.\d](alpha|beta|pre|preview|rc)(\b|\d)/i.test(name) ? 2 : 1;
}

/** The tag `latest`, or else the highest version that can be installed. The notes say what was passed over.
 * @param {Repository} about @param {string} name @param {Entry[]} all The highest first.
 * @param {Map<string, AffectedVersion>} affected
 * @returns {Promise<{ chosen?: Chosen, notes: Content }>} */
async function versionToOffer(about, name, all, affected) {
  const own = all.filter((one) => !one.is_fetched);
  const candidates = (own.length > 0 ? own : all).toSorted((one, other) => rank(one) - rank(other));
  const passed = [];
  let withheld;
  let chosen;
  for (const { name: version, mark, is_fetched: isFetched } of candidates.slice(0, TRIED_MAX)) {
    const { entries: files } = await readEntries(about, { view: "packages", package: name, version, sort: "largest" });
    const isUnusable = isFetched && (mark?.word === "yanked" || mark?.word === "withheld");
    const isRefusedInGroup = affected.get(version)?.through && affected.get(version)?.status === "refused";
    if (!isUnusable && !isRefusedInGroup && (await isInstallable(files.map(referenceOf)))) {
      chosen = { package: name, version, files };
      break;
    }
    if (mark?.word === "withheld") withheld ??= card("warn", mark.reason);
    else passed.push(version);
  }
  const hidesUpstream = own.length > 0 && own.length < all.length;
  const notes = [
    withheld,
    passed.length > 0 && card("warn", `Yanked, or refused to you: ${passed.join(", ")}.`),
    hidesUpstream &&
      card(
        "warn",
        "This name is published here, so clients get the upstream's versions only if the repository merges it.",
      ),
  ];
  return { chosen, notes };
}
