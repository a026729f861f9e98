// Deletes or promotes the tags whose boxes are ticked.

import { get, post, send } from "./api.js";
import { undoNote } from "./deleted.js";
import { advised, dialogButton, isMissing, list } from "./dialog.js";
import { code, h, link } from "./dom.js";
import { currentPage, repositoryNames, suggesting, typed } from "./forms.js";
import { counted, placeOf } from "./listing.js";

/** @import { Step } from "./dialog.js" */
/** @import { ContentEntry, CopiedImages, Session } from "./types/openapi.d.ts" */
/** @import { Repository } from "./types/plugins.d.ts" */

/** @param {string} repository @param {ContentEntry[]} tags @returns {Step} */
function deletion(repository, tags) {
  const remove = async () => {
    for (const [done, { name, digest }] of tags.entries()) {
      try {
        const found = await get("content/artifact", { stored: repository, tag: name });
        if (found.digest !== digest) throw new Error("It has been pushed again");
        await send(`v2/${repository}/manifests/${name}`, { method: "DELETE" });
      } catch (error) {
        if (!isMissing(error)) throw advised(error, `Stopped at ${name}, with ${done} of ${tags.length} deleted.`);
      }
    }
    return { page: currentPage() };
  };
  const question = h("p", {}, `Delete ${counted(tags.length, "tag")} of `, code(repository), "?");
  return {
    content: [question, list(tags.map(({ name }) => name)), undoNote(repository)],
    button: "Delete now",
    isDangerous: true,
    next: remove,
  };
}

/** @param {string} from @param {ContentEntry[]} tags @returns {Step} */
function promotion(from, tags) {
  const names = tags.map(({ name }) => name);
  /** @param {URLSearchParams} values @returns {Promise<Step>} */
  const preview = async (values) => {
    const fields = { from, names, repository: typed(values, "target") ?? "" };
    /** @param {string} verb @param {CopiedImages} answer */
    const result = (verb, { copied, present, attachments }) =>
      h(
        "p",
        {},
        `${verb} ${counted(copied, "tag")} with ${counted(attachments, "attachment")} to `,
        link(placeOf(fields.repository), fields.repository),
        present ? `, which had ${present} already.` : ".",
      );
    const promote = async () => ({ content: result("Promoted", await post("images/promote", fields)) });
    return {
      content: result("This would copy", await post("images/promote", { ...fields, dry_run: true })),
      button: "Promote now",
      next: promote,
    };
  };
  return {
    content: [list(names), suggesting("To the repository", { name: "target", required: "" }, repositoryNames(""))],
    button: "Preview",
    next: preview,
  };
}

/** A promotion needs a repository in which the user may create. In doubt, there is one.
 * @param {Session} session @param {Repository} about */
export async function mayPromoteImages(session, about) {
  if (session.principal === "anonymous") return session.may_administer;
  if (about.rights.includes("create") || !session.may_browse) return true;
  return get("content/formats").then(
    ({ may_create: mayCreate }) => mayCreate,
    () => true,
  );
}

/** The box of each tag, and the buttons. None if the user can do neither.
 * @param {Repository} about @param {ContentEntry[]} all @param {boolean} mayPromote */
export function selection(about, all, mayPromote) {
  const mayDelete = about.rights.includes("delete") && !about.is_snapshot;
  if (about.plugin || all[0]?.kind !== "tag" || !(mayPromote || mayDelete)) return null;
  const boxes = new Map(
    all.map((tag) => [
      tag,
      h("input", { type: "checkbox", "aria-label": `Select ${tag.name}`, change: () => update() }),
    ]),
  );
  const ticked = () => all.filter((tag) => boxes.get(tag)?.checked);
  const buttons = [
    mayPromote && dialogButton("Promote selected", async () => promotion(about.repository, ticked())),
    mayDelete && dialogButton("Delete selected", async () => deletion(about.repository, ticked()), true),
  ].filter((button) => button !== false);
  const every = h("input", { type: "checkbox" });
  const update = () => {
    buttons.forEach((button) => (button.disabled = ticked().length === 0));
    every.checked = ticked().length === all.length;
  };
  every.addEventListener("change", () => {
    boxes.forEach((box) => (box.checked = every.checked));
    update();
  });
  update();
  return {
    boxes,
    controls: h("div", { class: "row selection" }, h("label", { class: "check" }, every, "All on this page"), buttons),
  };
}
