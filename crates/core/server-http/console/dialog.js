// Asks before a change, and shows how it has ended.

import { Refusal } from "./api.js";
import { code, failure, form, h, messageOf, nodes } from "./dom.js";

/** @import { Content } from "./dom.js" */

/** What a dialog shows. Without `next` it is the last step; with `page` the dialog gives way to that page.
 * With `hasChanged`, the page is loaded again once the dialog is closed.
 * With `isAbortable`, “Cancel” works while `next` runs, and aborts its signal.
 * @typedef {object} Step
 * @property {Content} [content]
 * @property {string} [page]
 * @property {string} [button]
 * @property {boolean} [isDangerous]
 * @property {boolean} [isAbortable]
 * @property {boolean} [hasChanged]
 * @property {(values: URLSearchParams, signal: AbortSignal) => Promise<Step>} [next] */

/** @param {number} count */
export const fileCount = (count) => `${count} ${count === 1 ? "file" : "files"}`;

/** @param {string[]} names */
export const list = (names) =>
  h(
    "ul",
    { tabindex: 0 },
    names.map((name) => h("li", {}, code(name))),
  );

/** The error with what the user should also know. @param {unknown} error @param {string} advice */
export const advised = (error, advice) => new Error(`${messageOf(error).replace(/\.$/, "")}. ${advice}`);

/** @param {unknown} error */
export const isMissing = (error) => error instanceof Refusal && error.status === 404;

/** @param {string} label @param {() => Promise<Step>} begin @param {boolean} [isDangerous] */
export const dialogButton = (label, begin, isDangerous) =>
  h("button", { type: "button", class: isDangerous && "danger", click: () => open(label, begin) }, `${label}…`);

/** @param {string} title @param {() => Promise<Step>} begin */
function open(title, begin) {
  const origin = location.hash;
  const body = h("div", { "aria-live": "polite" });
  const outcome = h("div");
  let work = new AbortController();
  /** @type {HTMLButtonElement} */
  const cancel = h(
    "button",
    { type: "button", click: () => (submit.disabled ? work.abort() : dialog.close()) },
    "Cancel",
  );
  const submit = h("button", { type: "submit", hidden: "" });
  /** @type {Step} */
  let step = { next: begin };
  let isStale = false;

  /** @param {URLSearchParams} values */
  const advance = async (values) => {
    if (!step.next || submit.disabled) return;
    work = new AbortController();
    submit.disabled = true;
    cancel.disabled = !step.isAbortable;
    if (step.isAbortable) cancel.focus();
    outcome.replaceChildren(h("p", { class: "faint", role: "status" }, "Working…"));
    try {
      step = await step.next(values, work.signal);
      isStale ||= Boolean(step.hasChanged);
      outcome.replaceChildren();
      body.replaceChildren(...nodes(step.content));
    } catch (error) {
      // A deletion or an upload that fails may have done a part.
      isStale ||= Boolean(step.isDangerous || step.isAbortable);
      outcome.replaceChildren(failure(error));
    }
    submit.disabled = cancel.disabled = false;
    if (step.page) return finish(`#/${step.page}`);
    Object.assign(submit, {
      hidden: !step.button,
      textContent: step.button,
      className: step.isDangerous ? "danger" : "",
    });
    cancel.textContent = step.button ? "Cancel" : "Close";
    // Also if Escape has closed it meanwhile: no result goes unseen.
    show();
    const input = body.querySelector("input");
    (input ?? cancel).focus();
    if (input?.type === "text") input.setSelectionRange(input.value.length, input.value.length);
  };
  /** @param {string} hash */
  const finish = (hash) => {
    isStale = false;
    dialog.close();
    if (location.hash !== origin) return;
    history.replaceState(null, "", hash);
    dispatchEvent(new Event("hashchange"));
  };
  const leave = () => dialog.close();
  const close = () => {
    if (dialog.open) return;
    work.abort();
    removeEventListener("hashchange", leave);
    dialog.remove();
    // Work that still runs opens the dialog again, which a reload would close.
    if (isStale && !submit.disabled && location.hash === origin) dispatchEvent(new Event("hashchange"));
  };
  const show = () => {
    if (dialog.open) return;
    addEventListener("hashchange", leave);
    document.body.append(dialog);
    dialog.showModal();
  };
  const dialog = h(
    "dialog",
    { "aria-label": title, close },
    h("h2", {}, title),
    form({}, advance, body, outcome, h("div", { class: "row" }, cancel, submit)),
  );
  show();
  advance(new URLSearchParams());
}
