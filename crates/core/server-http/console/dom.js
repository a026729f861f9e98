// Builds elements. Texts become text nodes, so nothing that users have written is ever read as markup.

import { inWords } from "./advice.js";

/** @import { Session } from "./types/openapi.d.ts" */

/** @typedef {Node | string | number | null | undefined | false | Contents} Content */
/** @typedef {{ [Symbol.iterator](): Iterator<Content> }} Contents */
/**
 * @typedef {Record<string, string | number | boolean | null | undefined | ((event: Event) => unknown)>} Attributes A
 * function listens to the event of that name.
 */
/** @typedef {{ rest: string, query: URLSearchParams, signal: AbortSignal, session: Session }} View */

const REFRESH_MS = 2000;
const SAVE_MS = 60_000;
const TIME = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });
const DAY = new Intl.DateTimeFormat(undefined, { dateStyle: "medium" });
/** In the language of the sentences around it. */
const RELATIVE = new Intl.RelativeTimeFormat("en");

/** The largest first, in seconds. @type {[Intl.RelativeTimeFormatUnit, number][]} */
const UNITS = [
  ["year", 365 * 86400],
  ["month", 30 * 86400],
  ["day", 86400],
  ["hour", 3600],
  ["minute", 60],
];

/**
 * Sequences in which invisible characters are part of the spelling: flags, other emoji, keycaps, and the joiners of
 * Arabic, Syriac and the scripts of India. The command line has the same rules.
 */
const SPELLINGS = [
  /\u{1F3F4}\u{E0067}\u{E0062}[\u{E0061}-\u{E007A}]{3}\u{E007F}/u,
  /\p{Extended_Pictographic}(?:\uFE0E|\uFE0F|\p{Emoji_Modifier})?(?:\u200D\p{Extended_Pictographic}(?:\uFE0F|\p{Emoji_Modifier})?)*/u,
  /[0-9#*]\uFE0F\u20E3/u,
  /[\u0620-\u0DFF]\p{Join_Control}/u,
];
const INVISIBLE = /(?!\t|\r?\n)([\p{Cc}\p{Default_Ignorable_Code_Point}\u2028\u2029\u2800\uFFF9-\uFFFB])/u;
const HIDDEN = new RegExp([...SPELLINGS, INVISIBLE].map((pattern) => pattern.source).join("|"), "gu");
const RIGHT_TO_LEFT = /[\u0590-\u08FF\uFB1D-\uFDFF\uFE70-\uFEFC\u{10800}-\u{10FFF}\u{1E800}-\u{1EFFF}]/u;

/** The attributes that people read. */
const LABELS = new Set(["title", "alt", "placeholder", "aria-label", "data-title"]);

/**
 * With `<U+202E>` for each character that is invisible or reverses text, so that no name passes for another.
 * @param {string} text
 */
export const visible = (text) =>
  text.replace(HIDDEN, (whole, hidden) =>
    hidden ? `<U+${hidden.codePointAt(0).toString(16).toUpperCase().padStart(4, "0")}>` : whole,
  );

/** @param {Content} content @returns {(Node | string)[]} */
export function nodes(content) {
  if (content === null || content === undefined || content === false) return [];
  if (content instanceof Node) return [content];
  return typeof content === "object" ? [...content].flatMap(nodes) : [visible(String(content))];
}

/** @template {Element} E @param {E} element @param {Attributes} attributes @param {Content} content @returns {E} */
function fill(element, attributes, content) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name, value);
    else if (value !== null && value !== undefined && value !== false)
      element.setAttribute(name, LABELS.has(name) ? visible(String(value)) : String(value));
  }
  element.append(...nodes(content));
  return element;
}

/**
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Attributes} attributes
 * @param {...Content} content
 */
export const h = (tag, attributes = {}, ...content) => fill(document.createElement(tag), attributes, content);

/** @param {string} tag @param {Attributes} attributes @param {...Content} content */
export const svg = (tag, attributes, ...content) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, content);

/** @param {Content} text */
export const code = (text) => h("code", {}, text);

/** A path whose lines break after slashes, and whose parts keep their order in any script. @param {string} text */
export const path = (text) =>
  text.split(/(?<=\/)/).map((part) => [RIGHT_TO_LEFT.test(part) ? h("bdi", { dir: "ltr" }, part) : part, h("wbr")]);

/** @param {string} place @param {Content} text */
export const link = (place, text) => h("a", { href: `#/${place}` }, text);

/** @param {...Content} advice What to do so that there is something. */
export const empty = (...advice) => h("p", { class: "empty" }, advice);

/** Says what is not shown, and how to get it. @param {...Content} content */
export const omitted = (...content) => h("p", { class: "faint" }, content);

/** @param {string} tone @param {...Content} content */
export const card = (tone, ...content) => h("div", { class: `card ${tone}` }, content);

/** @param {...Content} content */
export const faint = (...content) => h("span", { class: "faint" }, content);

/** @param {Content[]} items */
export const withCommas = (items) => items.length > 0 && items.map((item, position) => [position > 0 && ", ", item]);

/** Nothing without content. @param {string} title @param {Content} content */
export const section = (title, content) => nodes(content).length > 0 && [h("h2", {}, title), content];

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

/** @param {unknown} error */
export const failure = (error) => h("div", { class: "card bad", role: "alert" }, inWords(messageOf(error)));

/** @param {string} text The core's or a plugin's. */
export const warning = (text) => card("warn", inWords(text));

/** @param {string | null | undefined} id A digest or the id of a node. */
export const short = (id) => (id ? h("code", { title: id }, id.replace(/^sha\d+:/, "").slice(0, 12)) : null);

/** @typedef {string | number | null | undefined} Time In RFC 3339, or in seconds since 1970. */

/** @param {Time} time @param {(moment: Date) => string} words */
function timeElement(time, words) {
  if (!time) return null;
  const moment = new Date(typeof time === "number" ? time * 1000 : time);
  // Some locales have marks of direction in their dates, which are not to be made visible.
  const element = h("time", { datetime: moment.toISOString() }, new Text(words(moment)));
  element.title = TIME.format(moment);
  return element;
}

/** @param {Date} moment */
function relative(moment) {
  const seconds = (moment.getTime() - Date.now()) / 1000;
  const unit = UNITS.find(([, length]) => Math.abs(seconds) >= length);
  return unit ? RELATIVE.format(Math.round(seconds / unit[1]), unit[0]) : "just now";
}

/** Such as “3 hours ago”. The exact time is its title. @param {Time} time */
export const when = (time) => timeElement(time, relative);

/** Where seconds matter, as in a log. @param {Time} time */
export const exactly = (time) => timeElement(time, (moment) => TIME.format(moment));

/** Where the date matters, as in a chart. @param {Time} time */
export const day = (time) => timeElement(time, (moment) => DAY.format(moment));

/** @param {string | number} state A word, or a status of HTTP. */
export function badge(state) {
  const text = String(state);
  const tones = {
    good: /^([23]\d\d|alive|serving|admitted|success|succeeded|delivering|delivered|handled|promoted)$/,
    bad: /^(5\d\d|.*failed|refused|stuck|rolled_back)$/,
  };
  const tone = Object.entries(tones).find(([, pattern]) => pattern.test(text))?.[0] ?? "warn";
  return h("span", { class: `badge ${tone}` }, text.replaceAll("_", " "));
}

/** @param {string[]} head @param {Content[][]} rows @param {Content} [otherwise] */
export function table(head, rows, otherwise) {
  if (rows.length === 0) return otherwise;
  const body = h(
    "tbody",
    {},
    rows.map((row) =>
      h(
        "tr",
        {},
        row.map((cell, column) => h("td", { "data-title": head[column] }, cell)),
      ),
    ),
  );
  const titles = h(
    "thead",
    {},
    h(
      "tr",
      {},
      head.map((title) => h("th", { scope: "col" }, title)),
    ),
  );
  return h("div", { class: "scroll" }, h("table", {}, titles, body));
}

/** @param {string} text @param {string} [label] */
export function copy(text, label = "Copy") {
  const button = h("button", { type: "button", title: text }, label);
  button.addEventListener("click", async () => {
    // Browsers have no clipboard for pages without TLS.
    if (!navigator.clipboard) return void prompt("Copy this:", text);
    await navigator.clipboard.writeText(text);
    button.textContent = "Copied";
    setTimeout(() => (button.textContent = label), 1500);
  });
  return button;
}

/** @param {string} text */
export const command = (text) => card("command", h("pre", {}, text), copy(text));

/** Saves content that no link can fetch. @param {Blob} content @param {string} name */
export function save(content, name) {
  const href = URL.createObjectURL(content);
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), SAVE_MS);
}

/** A button that changes something once the user has confirmed it, and then loads the page again.
 * @param {string} label @param {string} question @param {() => Promise<unknown>} change */
export function action(label, question, change) {
  const click = async () => {
    if (!confirm(visible(question))) return;
    try {
      await change();
      dispatchEvent(new Event("hashchange"));
    } catch (error) {
      document.querySelector("main [role=alert]")?.remove();
      document.querySelector("main > :first-child")?.after(failure(error));
      scrollTo(0, 0);
    }
  };
  return h("button", { type: "button", class: "action", click }, label);
}

/** @param {string} label @param {Attributes} attributes @param {boolean} [isWide] */
export const field = (label, attributes, isWide) =>
  h("label", { class: isWide && "wide" }, label, h("input", attributes));

/** @param {Attributes} attributes @param {(values: URLSearchParams) => unknown} send @param {...Content} content */
export function form(attributes, send, ...content) {
  const element = h("form", attributes, content);
  element.addEventListener("submit", (event) => {
    event.preventDefault();
    send(
      new URLSearchParams(
        [...new FormData(element)].map(([name, value]) => [name, String(value)]).filter(([, value]) => value),
      ),
    );
  });
  return element;
}

/**
 * Replaces only the children that differ, so that a click on another is not lost.
 * @param {Element} box
 * @param {Content} content
 */
export function update(box, content) {
  const fresh = [...h("div", {}, content).childNodes];
  if (fresh.length !== box.childNodes.length) return box.replaceChildren(...fresh);
  [...box.childNodes].forEach((old, index) => old.isEqualNode(fresh[index]) || old.replaceWith(fresh[index]));
}

/** For what may be slow and stands last on its page, where it pushes nothing aside. `waiting.js` has the other cases.
 * @param {Promise<Content>} coming */
export function later(coming) {
  const box = h("div");
  coming.catch(failure).then((content) => box.append(...nodes(content)));
  return box;
}

/** Content that renews itself, but not while the user has the focus or a selection in it.
 * @param {View} view @param {() => Promise<Content>} render */
export async function live({ signal }, render) {
  const box = h("div", {}, await render());
  const isInUse = () => box.contains(document.activeElement) || getSelection()?.type === "Range";
  const renew = async () => {
    if (signal.aborted) return;
    if (!document.hidden && !isInUse()) {
      const fresh = await render().catch(failure);
      if (!isInUse()) update(box, fresh);
    }
    setTimeout(renew, REFRESH_MS);
  };
  setTimeout(renew, REFRESH_MS);
  return box;
}

/** @param {number} bytes */
export function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(bytes || 1) / 10));
  return `${(bytes / 1024 ** power).toFixed(power ? 1 : 0)}\u00a0${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** As on the command line: `npm/main` for `artifacts/npm/main`. @param {string} repository */
export const shownName = (repository) => repository.replace(/^artifacts\//, "");
