// The dialogs for promotions and snapshots.

import { literal } from "./about.js";
import { Refusal } from "./api.js";
import { manage, ownName } from "./calls.js";
import { advised, dialogButton, fileCount } from "./dialog.js";
import { card, code, field, h, link, shownName, warning } from "./dom.js";
import { repositoryNames, suggesting } from "./forms.js";

/** @import { Content } from "./dom.js" */
/** @import { Step } from "./dialog.js" */
/** @import { Copied, Repository } from "./types/plugins.d.ts" */

/** @param {string} label @param {string} value */
const nameField = (label, value) =>
  field(label, {
    name: "target",
    value,
    required: "",
    autocomplete: "off",
    autocapitalize: "none",
    spellcheck: "false",
  });

/** @param {Repository} repository @param {URLSearchParams} values */
function target({ plugin }, values) {
  const typed = (values.get("target") ?? "").trim().replace(/^artifacts\//, "");
  if (!typed.startsWith(`${plugin}/`) || typed.endsWith("/"))
    throw new Error(`Name a repository of the same plugin, such as ${plugin}/stable.`);
  return `artifacts/${typed}`;
}

/**
 * @param {Repository} repository
 * @param {string} call
 * @param {{ repository: string, names?: string[], dry_run?: boolean }} fields
 */
async function copyFrom(repository, call, fields) {
  const answer = /** @type {Copied} */ (
    await manage(repository, "POST", call, { from: repository.repository, ...fields })
  );
  if (!Number.isInteger(answer.copied)) throw new Error("The plugin's answer does not say what it has copied.");
  return answer;
}

/** @param {Repository} repository */
const withoutFetched = ({ source }) =>
  (source === "cache" || source === "group") &&
  card("warn", "Only what was published here is promoted, and nothing that comes from an upstream or a member.");

/** @param {string} verb @param {Copied} answer @param {Content} to */
const result = (verb, { copied, present, warning: said }, to) => [
  h("p", {}, `${verb} ${fileCount(copied)} to `, to, present ? `, which had ${present} already.` : "."),
  said && warning(String(said)),
];

/** @param {Repository} repository @param {Content} what @param {string[]} names None for everything. */
export function promotion(repository, what, names) {
  const subject = h("p", {}, "Promote ", what, " from ", code(shownName(repository.repository)), ".");
  /** @param {URLSearchParams} values @returns {Promise<Step>} */
  const preview = async (values) => {
    const to = target(repository, values);
    const fields = { repository: to, names: names.map(literal) };
    const planned = await copyFrom(repository, "promote", { ...fields, dry_run: true });
    const promote = async () => {
      const done = await copyFrom(repository, "promote", fields).catch((error) => {
        throw advised(error, "Some files may have been copied. Promote again to continue.");
      });
      return { content: result("Promoted", done, link(`repositories/${to}`, shownName(to))) };
    };
    const pointers =
      repository.presentation?.actions.promote !== "file" &&
      h("p", { class: "faint" }, "If the format has refs or tags, those of the target may move.");
    const notes = [pointers, names.length === 0 && withoutFetched(repository)];
    return {
      content: [subject, result("This would copy", planned, code(shownName(to))), notes],
      button: "Promote now",
      next: promote,
    };
  };
  return dialogButton("Promote", async () => ({
    content: [
      subject,
      suggesting(
        "To the repository",
        { name: "target", value: `${repository.plugin}/`, required: "" },
        repositoryNames(repository.plugin),
      ),
    ],
    button: "Preview",
    next: preview,
  }));
}

/** @param {Repository} repository */
export function snapshot(repository) {
  /** @param {URLSearchParams} values */
  const take = async (values) => {
    const to = target(repository, values);
    const { copied, present } = await copyFrom(repository, "snapshot", { repository: to }).catch((error) => {
      if (error instanceof Refusal && [400, 409].includes(error.status)) throw error;
      throw advised(error, "If the snapshot was begun, take it again under the same name to finish it.");
    });
    const done = h(
      "p",
      {},
      link(`repositories/${to}`, shownName(to)),
      " is a snapshot of ",
      code(shownName(repository.repository)),
      ".",
    );
    return { content: [done, !copied && !present && card("warn", "No file was copied.")] };
  };
  return dialogButton("Take a snapshot", async () => ({
    content: [
      h("p", {}, "A snapshot is a copy of ", code(shownName(repository.repository)), " that nobody can change."),
      nameField("Its name", `${repository.plugin}/${ownName(repository)}-${new Date().toISOString().slice(0, 10)}`),
    ],
    button: "Take it",
    next: take,
  }));
}
