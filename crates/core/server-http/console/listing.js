// A list with a filter, an order and pages, which are kept in the URL.

import { isOutage } from "./api.js";
import { card, failure, field, form, h, link, nodes } from "./dom.js";

/** @import { Content, View } from "./dom.js" */

/** The query of a page's URL. @typedef {Record<string, string>} Query */
/** @typedef {keyof typeof ORDERS} Order */

export const PAGE = 50;
const TYPING_MS = 200;
const RETRY_MS = 4000;
const ORDERS = {
  newest: "Newest first",
  oldest: "Oldest first",
  name: "Name",
  version: "Highest version",
  largest: "Largest first",
};

/** Leaves out what has no value. @param {string} page @param {Record<string, string | null | undefined>} query */
export function withQuery(page, query) {
  const given = Object.entries(query).flatMap(([name, value]) => (value ? [[name, value]] : []));
  return given.length > 0 ? `${page}?${new URLSearchParams(given)}` : page;
}

/** @param {string} repository @param {Record<string, string | null | undefined>} [query] */
export const placeOf = (repository, query = {}) => withQuery(`repositories/${repository}`, query);

/** What the core needs for one page of a list. @param {Query} query */
export const paging = ({ filter, sort, offset }) => ({ filter, sort, offset: Number(offset) || undefined });

/** A control of `listing`, whose value is in the URL. @param {View} view @param {string} label @param {string} name
 * @param {string[][]} options Values, each with its text. */
export const selector = ({ query }, label, name, options) =>
  h(
    "label",
    {},
    label,
    h(
      "select",
      { name },
      options.map(([value, text]) => h("option", { value, selected: value === query.get(name) && "" }, text)),
    ),
  );

/** @param {number} count @param {string} noun */
export const counted = (count, noun) => `${count.toLocaleString()} ${noun}${count === 1 ? "" : "s"}`;

/**
 * The controls, and below them `first`, which `render` replaces when they change.
 * @param {View} view
 * @param {{ label: string, key: string, orders: Order[], selectors?: Content, first: Content }} options `key` is that
 * of the words.
 * @param {(query: Query) => Promise<Content>} render
 */
export function listing(view, { label, key, orders, selectors, first }, render) {
  const { rest, query, signal } = view;
  const box = h("div", {}, first);
  let timer = 0;
  let requests = 0;
  const renew = async () => {
    clearTimeout(timer);
    if (signal.aborted) return;
    const request = ++requests;
    const values = new FormData(controls);
    const chosen = [...values].map(([name, value]) => [name, String(value).trim()]);
    const kept = [...query].filter(([name]) => name !== "offset" && !values.has(name));
    /** @type {Query} */
    const next = Object.fromEntries([...kept, ...chosen].filter(([, value]) => value));
    history.replaceState(null, "", `#/${placeOf(rest, next)}`);
    box.setAttribute("aria-busy", "true");
    const content = await render(next).catch((error) => {
      if (isOutage(error) && request === requests) timer = window.setTimeout(retry, RETRY_MS);
      return failure(error);
    });
    if (request !== requests) return;
    box.replaceChildren(...nodes(content));
    box.removeAttribute("aria-busy");
  };
  const retry = () => {
    if (document.hidden && !signal.aborted) timer = window.setTimeout(retry, RETRY_MS);
    else renew();
  };
  const input = () => {
    clearTimeout(timer);
    timer = window.setTimeout(renew, TYPING_MS);
  };
  const controls = form(
    { role: "search", "aria-label": label, class: key },
    renew,
    field(
      label,
      { name: key, type: "search", value: query.get(key), placeholder: " ", autofocus: !rest && "", input },
      true,
    ),
    selectors,
    selector(
      view,
      "Order",
      "sort",
      orders.map((order) => [order, ORDERS[order]]),
    ),
  );
  for (const select of controls.querySelectorAll("select")) select.addEventListener("change", renew);
  return [controls, box];
}

/**
 * Says which part of the list is shown, and links the others.
 * @param {string} repository
 * @param {Query} query
 * @param {{ total?: number, next: number | null, is_partial: boolean }} page
 */
export function pager(repository, query, { total = 0, next, is_partial: isPartial }) {
  const offset = Number(query.offset ?? 0);
  const end = Math.min(offset + PAGE, total);
  const to = (/** @type {number} */ start, /** @type {string} */ text) =>
    link(placeOf(repository, { ...query, offset: String(start) }), text);
  return [
    isPartial &&
      card(
        "warn",
        "This list is incomplete: the core has reached its limit of time or memory, or its access policy has failed. Use the ",
        link("repositories", "search"),
        ".",
      ),
    h(
      "p",
      { class: "row faint" },
      total > PAGE &&
        offset < total &&
        h("span", {}, `${(offset + 1).toLocaleString()} to ${end.toLocaleString()} of ${total.toLocaleString()}`),
      offset > 0 && to(Math.max(0, offset - PAGE), "Previous page"),
      next !== null && to(next, "Next page"),
      next === null && end < total && h("span", {}, "For the rest, use the filter or another order."),
    ),
  ];
}
