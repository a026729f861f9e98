// A list with a filter, an order and pages, which are kept in the URL.

import { isOutage } from "./api.js";
import { card, failure, field, form, h, link, nodes } from "./dom.js";

/** @import { Content, Json, View } from "./dom.js" */

export const PAGE = 50;
const TYPING_MS = 200;
const RETRY_MS = 4000;
const ORDERS = { newest: "Newest first", oldest: "Oldest first", name: "Name", version: "Highest version", largest: "Largest first" };

/** @param {string} repository @param {Record<string, string>} [query] */
export const placeOf = (repository, query = {}) => `repositories/${repository}?${new URLSearchParams(query)}`.replace(/\?$/, "");

/** @param {number} count @param {string} noun */
export const counted = (count, noun) => `${count.toLocaleString()} ${noun}${count === 1 ? "" : "s"}`;

/** The controls, and below them `first`, which `render` replaces when they change.
 * @param {View} view
 * @param {{ label: string, key: string, orders: (keyof ORDERS)[], first: Content }} options `key` is that of the words.
 * @param {(query: Record<string, string>) => Promise<Content>} render */
export function listing({ rest, query, signal }, { label, key, orders, first }, render) {
  const box = h("div", {}, first);
  let timer = 0;
  let requests = 0;
  const renew = async () => {
    clearTimeout(timer);
    if (signal.aborted) return;
    const request = ++requests;
    const chosen = [...new FormData(controls)].map(([name, value]) => [name, String(value).trim()]);
    const kept = [...query].filter(([name]) => ![key, "sort", "offset"].includes(name));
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
  const options = orders.map((order) => h("option", { value: order, selected: order === query.get("sort") && "" }, ORDERS[order]));
  const controls = form({ role: "search", class: key }, renew,
    field(label, { name: key, type: "search", value: query.get(key), placeholder: " ", autofocus: !rest && "", input }, true),
    h("label", {}, "Order", h("select", { name: "sort", change: renew }, options)));
  return [controls, box];
}

/** Says which part of the list is shown, and links the others.
 * @param {string} repository @param {Record<string, string>} query @param {Json} page */
export function pager(repository, query, { total, next, is_partial: isPartial }) {
  const offset = Number(query.offset ?? 0);
  const end = Math.min(offset + PAGE, total);
  const to = (/** @type {number} */ start, /** @type {string} */ text) => link(placeOf(repository, { ...query, offset: String(start) }), text);
  return [
    isPartial && card("warn", "This list is incomplete: the core has reached its limit of time or memory, or its access policy has failed. Use the ", link("repositories", "search"), "."),
    h("p", { class: "row faint" },
      total > PAGE && offset < total && h("span", {}, `${(offset + 1).toLocaleString()} to ${end.toLocaleString()} of ${total.toLocaleString()}`),
      offset > 0 && to(Math.max(0, offset - PAGE), "Previous page"),
      next !== null && to(next, "Next page"),
      next === null && end < total && h("span", {}, "For the rest, use the filter or another order.")),
  ];
}
