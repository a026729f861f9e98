// Builds a README from the tags and texts that its format has found. Whatever those are, nothing here runs or loads.

import { h, nodes } from "./dom.js";

/** @import { Content } from "./dom.js" */
/** @import { ReadmeAttributes, ReadmeToken } from "./types/plugins.d.ts" */

const KEPT = new Set(
  "b blockquote code dd del details div dl dt em i kbd li ol p pre strong sub summary sup table tbody td th thead tr ul".split(
    " ",
  ),
);
const WITHOUT_CONTENT = new Set("area base br col embed hr img input link meta source track wbr".split(" "));
/** Their content is no text for readers. */
const DROPPED = new Set("iframe noscript object script style svg template textarea title".split(" "));
const DEPTH_MAX = 40;

/** Only to the web, and only with a whole address. @param {unknown} url @param {...Content} content */
export function outward(url, ...content) {
  const isWeb = typeof url === "string" && /^https?:\/\//i.test(url) && URL.canParse(url);
  return isWeb
    ? h("a", { href: url, title: url, rel: "noopener noreferrer nofollow ugc", target: "_blank" }, content)
    : h("span", {}, content);
}

/** As READMEs name their own sections. @param {string | null} heading */
const anchorOf = (heading) =>
  `#${heading
    ?.trim()
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, "")
    .replaceAll(" ", "-")}`;

/**
 * The fragment of the URL names the page, so this link only scrolls.
 * @param {HTMLElement} root
 * @param {string} anchor
 */
function inward(root, anchor) {
  /** @param {Event} event */
  const click = (event) => {
    event.preventDefault();
    [...root.querySelectorAll("h3, h4, h5, h6")]
      .find(({ textContent }) => anchorOf(textContent) === anchor.toLowerCase())
      ?.scrollIntoView();
  };
  return h("a", { href: location.hash, click });
}

/** @param {ReadmeToken[]} tokens */
export function readme(tokens) {
  const root = h("div", { class: "card readme" });
  /** @type {{ name: string, element: HTMLElement }[]} */
  const open = [];
  /** The levels of the headings above. They go below the page's own, and skip none. @type {string[]} */
  let levels = [];
  /** @param {string} name @param {ReadmeAttributes} attributes @returns {HTMLElement} */
  const element = (name, { href, src, alt, start }) => {
    if (name === "a") return href?.startsWith("#") ? inward(root, href) : outward(href);
    if (name === "img")
      return h(
        "span",
        { class: "badge image" },
        open.some((one) => one.name === "a") ? alt || "image" : outward(src, alt || "image"),
      );
    if (name === "br" || name === "hr") return h(name);
    if (name === "ol") return h(name, { start: Number.parseInt(start ?? "") || null });
    if (!/^h[1-6]$/.test(name)) return document.createElement(KEPT.has(name) ? name : "span");
    levels = [...levels.filter((above) => above < name), name];
    return document.createElement(`h${Math.min(6, levels.length + 2)}`);
  };
  for (const token of tokens) {
    const parent = open.at(-1)?.element ?? root;
    if (token.close) {
      const position = open.findLastIndex(({ name }) => name === token.close);
      if (position >= 0) open.length = position;
    } else if (!token.open) {
      parent.append(...nodes(String(token.text)));
    } else if (open.length < DEPTH_MAX) {
      const name = String(token.open[0]);
      const child = element(name, token.open[1]);
      if (!DROPPED.has(name)) parent.append(child);
      if (!WITHOUT_CONTENT.has(name)) open.push({ name, element: child });
    }
  }
  // A screen reader would announce them.
  for (const blank of [...root.querySelectorAll("a, h3, h4, h5, h6, th")].filter(
    ({ textContent }) => !textContent?.trim(),
  )) {
    blank.replaceWith(blank.localName === "th" ? h("td") : "");
  }
  return root;
}
