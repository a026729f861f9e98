// The parts of the forms that change users, teams, webhooks and settings.

import { get, put } from "./api.js";
import { dialogButton } from "./dialog.js";
import { h } from "./dom.js";

/** @import { Content, Json } from "./dom.js" */

/** For names and addresses, which a phone must not correct. */
const VERBATIM = { autocomplete: "off", autocapitalize: "none", spellcheck: "false" };

/** @param {string} label @param {HTMLElement} control @param {Content} [hint] */
const labelled = (label, control, hint) => h("label", {}, h("span", {}, label), control, hint && h("small", {}, hint));

/** @param {string} label @param {Json} attributes @param {Content} [hint] */
export const input = (label, attributes, hint) => labelled(label, h("input", { ...VERBATIM, ...attributes }), hint);

/** A browser must not fill in the user's own password. @param {string} label @param {Json} attributes @param {Content} [hint] */
export const secret = (label, attributes, hint) => input(label, { type: "password", autocomplete: "new-password", ...attributes }, hint);

/** @param {string} label @param {string} name @param {string | undefined} value @param {Content} [hint] */
export const area = (label, name, value, hint) => labelled(label, Object.assign(h("textarea", { ...VERBATIM, name, rows: 3 }), { value: value ?? "" }), hint);

/** @param {string} label @param {Json} attributes With the chosen `value`. @param {string[][]} options Values, each with its text if that differs. */
export const choice = (label, { value: chosen, ...attributes }, options) =>
  labelled(label, h("select", attributes, options.map(([value, text]) => h("option", { value, selected: value === chosen && "" }, text ?? value))));

/** @param {string} label @param {string} name @param {boolean} [isChecked] */
export const check = (label, name, isChecked) => h("label", { class: "check" }, h("input", { type: "checkbox", name, checked: isChecked && "" }), label);

/** @param {URLSearchParams} values @param {string} name */
export const typed = (values, name) => values.get(name)?.trim() || undefined;

/** @param {URLSearchParams} values @param {string} name */
export const words = (values, name) => values.get(name)?.split(/[\s,]+/).filter(Boolean) ?? [];

/** @param {URLSearchParams} values @param {string} name */
export const lines = (values, name) => values.get(name)?.split("\n").map((line) => line.trim()).filter(Boolean) ?? [];

/** @param {string} kind Such as `teams`. @param {string} name */
export const resourcePath = (kind, name) => `${kind}/${encodeURIComponent(name)}`;

/** Fails if the name is taken. @param {string} kind @param {string} name @param {Json} fields */
export const create = (kind, name, fields) => put(resourcePath(kind, name), { ...fields, revision: "" });

/** Applies one change to the resource as it is now. @param {string} kind @param {string} name @param {(resource: Json) => unknown} edit */
export async function change(kind, name, edit) {
  const resource = await get(resourcePath(kind, name));
  edit(resource);
  return put(resourcePath(kind, name), resource);
}

export const currentPage = () => location.hash.slice(2) || "repositories";

/** A dialog with one form. Afterwards the page is loaded again, or the one whose name `save` returns.
 * @param {string} label @param {string} button @param {() => Content} fields @param {(values: URLSearchParams) => Promise<unknown>} save */
export const formButton = (label, button, fields, save) => dialogButton(label, async () => ({
  content: fields(),
  button,
  next: async (values) => {
    const page = await save(values);
    return { page: typeof page === "string" ? page : currentPage() };
  },
}));

/** @param {Json} resource */
export const isOfFile = (resource) => resource.source === "file";

/** In place of the buttons that would be refused. */
export const fileBadge = () => h("span", { class: "badge", title: "Change it in the core's configuration or accounts file." }, "defined in a file");

/** A heading with buttons beside it. @param {"h1" | "h2"} level @param {Content} text @param {...Content} buttons */
export const titled = (level, text, ...buttons) => h("div", { class: "titled" }, h(level, {}, text), h("div", { class: "row" }, buttons));
