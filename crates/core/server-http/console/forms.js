// The parts of the forms that change users, teams, webhooks, guards and settings.

import { Refusal, getJson, send } from "./api.js";
import { dialogButton } from "./dialog.js";
import { h } from "./dom.js";

export { repositoryNames } from "./suggestions.js";

/** @import { Attributes, Content } from "./dom.js" */
/** @import { Source } from "./suggestions.js" */
/** @import { Answer } from "./types/calls.d.ts" */

/** @typedef {"guards" | "plugin-settings" | "repository-settings" | "teams" | "users" | "webhooks"} Kind */
/** @typedef {{ [K in Kind]: Answer<`${K}/{name}`, "get"> }} Resources */
/** @template {Kind} K @typedef {Resources[K]} Resource */

/** For names and addresses, which a phone must not correct. */
const VERBATIM = { autocomplete: "off", autocapitalize: "none", spellcheck: "false" };
const TYPING_MS = 150;
const SUGGESTIONS_MAX = 50;
const ATTEMPTS_MAX = 3;

/** Makes the ids of the lists of suggestions. */
let listCount = 0;

// === fields ===

/** @param {string} label @param {Content} control @param {Content} [hint] */
const labelled = (label, control, hint) => h("label", {}, h("span", {}, label), control, hint && h("small", {}, hint));

/** @param {string} label @param {Attributes} attributes @param {Content} [hint] */
export const input = (label, attributes, hint) => labelled(label, h("input", { ...VERBATIM, ...attributes }), hint);

/** A browser must not fill in the user's own password. @param {string} label @param {Attributes} attributes @param {Content} [hint] */
export const secret = (label, attributes, hint) =>
  input(label, { type: "password", autocomplete: "new-password", ...attributes }, hint);

/** @param {string} name @param {string | null | undefined} value */
const textarea = (name, value) => Object.assign(h("textarea", { ...VERBATIM, name, rows: 3 }), { value: value ?? "" });

/** @param {string} label @param {string} name @param {string | null | undefined} value @param {Content} [hint] */
export const area = (label, name, value, hint) => labelled(label, textarea(name, value), hint);

/**
 * @param {string} label
 * @param {Attributes} attributes With the chosen `value`.
 * @param {string[][]} options Values, each with its text if that differs.
 * @param {Content} [hint]
 */
export function choice(label, { value: chosen, ...attributes }, options, hint) {
  const items = options.map(([value, text]) => h("option", { value, selected: value === chosen && "" }, text ?? value));
  return labelled(label, h("select", attributes, items), hint);
}

/** @param {string} label @param {string} name @param {boolean} [isChecked] */
export const check = (label, name, isChecked) =>
  h("label", { class: "check" }, h("input", { type: "checkbox", name, checked: isChecked && "" }), label);

/** @param {string} legend @param {...Content} content */
export const fieldset = (legend, ...content) => h("fieldset", { class: "card" }, h("legend", {}, legend), content);

// === fields with suggestions ===

/**
 * An input with its list. The source is not asked until the input has the focus.
 * @param {Attributes} attributes
 * @param {Source} source
 * @param {(text: string) => string} finishedPart The beginning of the text, which each suggestion leaves as it is.
 * @returns {[HTMLInputElement, HTMLDataListElement]}
 */
function inputWithList(attributes, source, finishedPart = () => "") {
  const list = h("datalist", { id: `suggestions-${++listCount}` });
  const control = h("input", { ...VERBATIM, ...attributes, list: list.id });
  let timer = 0;
  const renew = async () => {
    const text = control.value;
    const finished = finishedPart(text);
    const begun = text.slice(finished.length).trim().toLowerCase();
    // The field works without suggestions, so their failure is not worth a message.
    const names = await source(begun).catch(() => []);
    if (control.value !== text) return;
    const present = finished.split(/[\s,]+/);
    const fitting = names.filter((name) => name.toLowerCase().includes(begun) && !present.includes(name));
    list.replaceChildren(...fitting.slice(0, SUGGESTIONS_MAX).map((name) => h("option", { value: finished + name })));
  };
  control.addEventListener("focus", renew);
  control.addEventListener("input", () => {
    clearTimeout(timer);
    timer = window.setTimeout(renew, TYPING_MS);
  });
  return [control, list];
}

/** A field for one name. @param {string} label @param {Attributes} attributes @param {Source} source @param {Content} [hint] */
export const suggesting = (label, attributes, source, hint) => labelled(label, inputWithList(attributes, source), hint);

/** A field for names with commas between them. @param {string} label @param {Attributes} attributes @param {Source} source @param {Content} [hint] */
export function suggestingSeveral(label, attributes, source, hint) {
  const controls = inputWithList(attributes, source, (text) => text.replace(/[^\s,]*$/, ""));
  return labelled(label, controls, hint);
}

/**
 * A field for one name on each line. Browsers suggest nothing in a text area, so an input below it adds lines.
 * @param {string} label
 * @param {{ name: string, value?: string, adding: string }} options `adding` is the label of that input.
 * @param {Source} source
 * @param {Content} [hint]
 */
export function suggestingLines(label, { name, value, adding }, source, hint) {
  const text = textarea(name, value);
  const [control, list] = inputWithList({ "aria-label": adding, placeholder: `${adding}…` }, source);
  const add = () => {
    text.value = [text.value.trimEnd(), control.value.trim()].filter(Boolean).join("\n");
    text.scrollTop = text.scrollHeight;
    control.value = "";
  };
  control.addEventListener("change", add);
  control.addEventListener("keydown", (event) => {
    if (event.key !== "Enter") return;
    event.preventDefault();
    add();
  });
  return [labelled(label, text, hint), h("label", { class: "adding" }, control, list)];
}

// === what was entered ===

/** @param {URLSearchParams} values @param {string} name */
export const typed = (values, name) => values.get(name)?.trim() || undefined;

/**
 * Commas and spaces separate them, except in what is stored already, such as a directory's group `domain users`.
 * @param {URLSearchParams} values
 * @param {string} name
 * @param {string[]} [stored] What the field began with.
 */
export function words(values, name, stored = []) {
  const text = values.get(name) ?? "";
  if (text === stored.join(", ")) return stored;
  const parts = text.split(",").map((part) => part.trim());
  return parts.flatMap((part) => (stored.includes(part) ? part : part.split(/\s+/))).filter(Boolean);
}

/** @param {URLSearchParams} values @param {string} name */
export const lines = (values, name) =>
  (values.get(name) ?? "")
    .split("\n")
    .map((line) => line.trim())
    .filter(Boolean);

// === resources ===

/** @param {string} kind Such as `teams`. @param {string} name */
export const resourcePath = (kind, name) => `${kind}/${encodeURIComponent(name)}`;

/** @template {Kind} K @param {K} kind @param {string} name @param {unknown} body @returns {Promise<Resource<K>>} */
const store = async (kind, name, body) =>
  (await send(`api/v1/${resourcePath(kind, name)}`, { method: "PUT", body })).json();

/** Fails if the name is taken. @template {Kind} K @param {K} kind @param {string} name @param {Partial<Resource<K>>} fields */
export const create = (kind, name, fields) => store(kind, name, { ...fields, revision: "" });

/**
 * Applies one change to the resource as it is now. If another change comes in between, it begins anew.
 * @template {Kind} K
 * @param {K} kind
 * @param {string} name
 * @param {(resource: Resource<K>) => unknown} edit
 * @returns {Promise<Resource<K>>}
 */
export async function change(kind, name, edit) {
  for (let attempt = 1; ; attempt++) {
    const resource = /** @type {Resource<K>} */ (await getJson(`api/v1/${resourcePath(kind, name)}`));
    edit(resource);
    try {
      return await store(kind, name, resource);
    } catch (error) {
      const isOutdated = error instanceof Refusal && error.status === 412;
      if (!isOutdated || attempt === ATTEMPTS_MAX) throw error;
    }
  }
}

// === buttons and headings ===

export const currentPage = () => location.hash.slice(2) || "repositories";

/**
 * A dialog with one form. Afterwards the page is loaded again, or the one whose name `save` returns.
 * @param {string} label
 * @param {string} button
 * @param {() => Content} fields
 * @param {(values: URLSearchParams) => Promise<unknown>} save
 */
export const formButton = (label, button, fields, save) =>
  dialogButton(label, async () => ({
    content: fields(),
    button,
    next: async (values) => {
      const page = await save(values);
      return { page: typeof page === "string" ? page : currentPage() };
    },
  }));

/** A heading with buttons beside it. @param {"h1" | "h2"} level @param {Content} text @param {...Content} buttons */
export const titled = (level, text, ...buttons) =>
  h("div", { class: "titled" }, h(level, {}, text), h("div", { class: "row" }, buttons));

/** The text of a heading, after a link to the list that has the page. @param {Content} list @param {Content} name */
export const below = (list, name) => [list, h("span", { class: "faint" }, " › "), name];
