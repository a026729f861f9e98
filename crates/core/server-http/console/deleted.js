// The page #/deleted/NAME: what a repository has lost, and bringing it back.

import { literal } from "./about.js";
import { get, post } from "./api.js";
import { dialogButton, list } from "./dialog.js";
import {
  card,
  code,
  empty,
  failure,
  faint,
  field,
  form,
  h,
  link,
  nodes,
  omitted,
  path,
  shownName,
  size,
  table,
  warning,
  when,
} from "./dom.js";
import { repositoryNames, suggesting, typed } from "./forms.js";
import { counted, placeOf } from "./listing.js";

/** @import { Step } from "./dialog.js" */
/** @import { Content, View } from "./dom.js" */
/** @import { Deletion, Deletions } from "./types/openapi.d.ts" */

const ROWS_MAX = 200;
/** As many as the core takes in one call. */
const NAMES_MAX = 1000;

/** @param {string} repository */
export const deletedLink = (repository) => link(`deleted/${repository}`, "Recently deleted");

/** For the dialogs that delete. @param {string} repository */
export const undoNote = (repository) => omitted("For a while, you can undo this under ", deletedLink(repository), ".");

/** @param {View} view @returns {Promise<Content>} */
export async function deleted({ rest: repository }) {
  if (!repository) return choosing();
  return [
    h("h1", {}, "Recently deleted in ", link(placeOf(repository), path(shownName(repository)))),
    deletions(repository, await get("deletions", { repository })),
  ];
}

/** A repository that was deleted whole is in no list, so the user names it. */
function choosing() {
  const said = h("div");
  /** @param {URLSearchParams} values */
  const open = (values) =>
    get("content/name", { repository: typed(values, "name") ?? "" }).then(
      ({ repository }) => location.assign(`#/deleted/${repository}`),
      (error) => said.replaceChildren(failure(error)),
    );
  const hint = "Such as npm/shop or shop/web. It may also be one that was deleted whole.";
  return [
    h("h1", {}, "Recently deleted"),
    form(
      { class: "stacked" },
      open,
      suggesting("Repository", { name: "name", required: "", autofocus: "" }, repositoryNames(), hint),
      h("button", { type: "submit" }, "Show its deletions"),
      said,
    ),
  ];
}

/** The list with its filter. @param {string} repository @param {Deletions} answer @returns {Content} */
export function deletions(repository, { deleted: all, is_partial: isPartial }) {
  if (all.length === 0) return empty("There is nothing that can be brought back.");
  const box = h("div", {}, listed(repository, all));
  const filter = () => {
    const words = (controls.querySelector("input")?.value ?? "").trim().toLowerCase();
    const matching = all.filter(({ name }) => name.toLowerCase().includes(words));
    box.replaceChildren(...nodes(listed(repository, matching, !words)));
  };
  /** @type {HTMLFormElement} */
  const controls = form({}, filter, field("Filter by name", { type: "search", input: filter }, true));
  return [isPartial && card("warn", "These are only the latest deletions."), controls, box];
}

/** @param {string} repository @param {Deletion[]} all @param {boolean} [isWhole] Whether no filter has left any out. */
function listed(repository, all, isWhole = true) {
  const free = all.filter((one) => !one.is_taken && !one.is_overwritten);
  const isAll = isWhole && all.every((one) => !one.is_taken || one.is_overwritten);
  /** @param {Deletion} one */
  const row = (one) => [
    [
      h("span", { class: "lines" }, path(one.name)),
      one.is_fetched && faint(" from the upstream"),
      one.is_overwritten && faint(" overwritten"),
    ],
    size(one.bytes),
    when(one.time),
    h("span", { class: "name" }, one.is_by_rule ? "the clean-up" : one.principal),
    restoreOne(repository, one),
  ];
  return [
    free.length > 1 &&
      h(
        "p",
        {},
        dialogButton(`Restore all ${free.length.toLocaleString()}`, async () => asking(repository, free, isAll)),
      ),
    table(
      ["Name", "Size", "Deleted", "By", "Undo"],
      all.slice(0, ROWS_MAX).map(row),
      empty("No name matches the filter."),
    ),
    all.length > ROWS_MAX && omitted(`Only the latest ${ROWS_MAX} are shown. The filter finds the others.`),
  ];
}

/**
 * An image whose tag is in use comes back without it, and an overwritten file in the place of the newer one.
 * @param {string} repository
 * @param {Deletion} deletion
 */
function restoreOne(repository, deletion) {
  const name = deletion.is_taken || deletion.is_overwritten ? deletion.digest : deletion.name;
  if (!name) return faint("Something newer has this name");
  const ofTaken = deletion.is_overwritten ? "Restore in place of the newer" : "Restore without the tag";
  const label = deletion.is_taken ? ofTaken : "Restore";
  return dialogButton(label, async () => asking(repository, [{ ...deletion, name }]));
}

/**
 * @param {string} repository
 * @param {Deletion[]} chosen
 * @param {boolean} [isWhole] Whether these are all. The settings of a deleted repository then come back too.
 * @returns {Step}
 */
function asking(repository, chosen, isWhole) {
  const names = chosen.map(({ name }) => name);
  const patterns = isWhole ? ["*"] : names.map(literal);
  // Another attempt continues behind these.
  let done = 0;
  let restored = 0;
  /** @type {Content[]} */
  const notes = [];
  const undo = async () => {
    for (; done < patterns.length; done += NAMES_MAX) {
      const answer = await post("deletions/undo", {
        repository,
        names: patterns.slice(done, done + NAMES_MAX),
      });
      restored += answer.restored.length;
      notes.push(answer.failures.map(failure), answer.warnings.map(warning));
    }
    const home = link(placeOf(repository), shownName(repository));
    return {
      content: [h("p", {}, `Restored ${counted(restored, "deletion")} in `, home, "."), notes],
      hasChanged: true,
    };
  };
  return {
    content: [
      h("p", {}, "Bring this back in ", code(shownName(repository)), "?"),
      list(names.slice(0, ROWS_MAX)),
      names.length > ROWS_MAX && omitted(`And ${(names.length - ROWS_MAX).toLocaleString()} more.`),
      chosen.some((one) => one.is_by_rule) && h("p", {}, "No clean-up deletes it until its rule is set again."),
    ],
    button: "Restore now",
    next: undo,
  };
}
