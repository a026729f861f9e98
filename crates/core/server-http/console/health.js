// Certificates, and what `gossamer doctor` finds.

import { get } from "./api.js";
import { card, code, empty, h, short, table, when } from "./dom.js";

/** @import { Json } from "./dom.js" */

export async function certificates() {
  const [authority, { tokens, unheard }] = await Promise.all([get("ca"), get("tokens")]);
  const days = Math.floor((authority.not_after - Date.now() / 1000) / 86400);
  /** @param {Json} token */
  const end = (token) => token.ended ? "ended with the old root" : token.ends ? [when(token.ends), ", with the old root"] : when(token.expires);
  /** @param {Json} token */
  const token = (token) => [code(token.id), token.role, `${token.used} of ${token.uses}`, end(token)];
  return [
    h("h1", {}, "Certificates"),
    card(days < 30 ? "bad" : "good",
      h("h2", {}, authority.is_root ? "This core has the root key" : "This core has an intermediate certificate"),
      "It issues the certificates of nodes until ", when(authority.not_after), `, for ${days} more days. Nodes renew theirs at half their life.`),
    h("h2", {}, "Trusted roots"),
    table(["Pin"], authority.roots.map((/** @type {string} */ root) => [code(root)])),
    authority.retires && card("warn", "The old root is trusted until ", when(authority.retires), "."),
    h("h2", {}, "Tokens that still let a node join"),
    table(["ID", "Role", "Used", "Expires"], tokens.map(token), empty("There is none. ", code("gossamer token create"), " makes one.")),
    tokens.some((/** @type {Json} */ one) => one.ended || one.ends) && card("warn", "A token stops working with the root that it was made under. Replace it with one from ", code("gossamer token create"), ", and then revoke it."),
    unheard.map((/** @type {string} */ core) => card("warn", "The core ", short(core), " did not answer, so its tokens are missing.")),
    h("h2", {}, "Evicted nodes"),
    table(["Node", "Until"], authority.evicted.map((/** @type {Json} */ one) => [short(one.node), when(one.until)]), empty("No node is evicted.")),
  ];
}

/** @param {Record<string, string>} effects By the names of the defaults. */
const missingDefaults = (effects) => h("section", {},
  h("h2", {}, "Safe defaults that this registry lacks"),
  h("ul", {}, Object.entries(effects).map(([name, effect]) => h("li", {}, code(name), `: ${effect}`))),
  h("p", {}, "Adopt each with ", code("gossamer adopt default NAME"), "."));

export async function doctor() {
  /** @param {"bad" | "warn"} tone */
  const finding = (tone) => (/** @type {Json} */ { cause, confidence, nodes, evidence, advice }) =>
    card(tone, h("h2", {}, tone === "bad" ? `${cause} (${confidence} %)` : `${cause} (warning)`), nodes.map((/** @type {string} */ node) => [short(node), " "]),
      h("ul", {}, evidence.map((/** @type {string} */ line) => h("li", {}, line))), h("strong", {}, advice));
  // Nodes that are gone are waited for, so the page does not.
  const said = h("div", { "aria-live": "polite" }, empty("Asking all nodes …"));
  get("doctor").then(
    ({ findings, warnings = [], missing_defaults: missing = {}, heard, unheard }) => said.replaceChildren(
      h("p", { class: "faint" }, `Asked ${heard} nodes.`, unheard.length > 0 && ` No answer from ${unheard.join(", ")}.`),
      ...(findings.length > 0 ? findings.map(finding("bad")) : [card("good", warnings.length > 0 ? "Nothing was found besides these warnings." : "No problems found.")]),
      ...warnings.map(finding("warn")),
      ...(Object.keys(missing).length > 0 ? [missingDefaults(missing)] : [])),
    (error) => said.replaceChildren(card("bad", error.message)),
  );
  return [h("h1", {}, "Doctor"), said];
}
