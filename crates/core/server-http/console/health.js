// Certificates, and what `gossamer doctor` finds.

import { get } from "./api.js";
import { card, code, day, empty, failure, h, short, table, update, when } from "./dom.js";

/** @import { Finding, Token } from "./types/openapi.d.ts" */

export async function certificates() {
  const [authority, { tokens, unheard }] = await Promise.all([get("ca"), get("tokens")]);
  const days = Math.floor((authority.not_after - Date.now() / 1000) / 86400);
  /** @param {Token} token */
  const end = (token) =>
    token.ended
      ? "ended with the old root"
      : token.ends
        ? [when(token.ends), ", with the old root"]
        : when(token.expires);
  /** @param {Token} token */
  const token = (token) => [
    code(token.id),
    token.role,
    token.uses === null ? token.used : `${token.used} of ${token.uses}`,
    end(token),
  ];
  return [
    h("h1", {}, "Certificates"),
    card(
      days < 30 ? "bad" : "good",
      h("h2", {}, authority.is_root ? "This core has the root key" : "This core has an intermediate certificate"),
      "It issues the certificates of nodes until ",
      day(authority.not_after),
      `, for ${days} more days. Nodes renew theirs at half their life.`,
    ),
    h("h2", {}, "Trusted roots"),
    table(
      ["Pin"],
      authority.roots.map((root) => [code(root)]),
    ),
    authority.retires !== null && card("warn", "Trust in the old root ends ", when(authority.retires), "."),
    h("h2", {}, "Tokens that still let a node join"),
    table(
      ["ID", "Role", "Used", "Expires"],
      tokens.map(token),
      empty("There is none. ", code("gossamer token create"), " makes one."),
    ),
    tokens.some((one) => one.ended || one.ends) &&
      card(
        "warn",
        "A token stops working with the root that it was made under. Replace it with one from ",
        code("gossamer token create"),
        ", and then revoke it.",
      ),
    unheard.map((core) => card("warn", "The core ", short(core), " did not answer, so its tokens are missing.")),
    h("h2", {}, "Evicted nodes"),
    table(
      ["Node", "Eviction ends"],
      authority.evicted.map((one) => [short(one.node), when(one.until)]),
      empty("No node is evicted."),
    ),
  ];
}

/** @param {Finding} finding @param {"bad" | "warn"} tone */
function findingCard({ cause, confidence, nodes, evidence, advice }, tone) {
  const lines = evidence.map((line) => h("li", {}, line));
  return card(
    tone,
    h("h2", {}, tone === "bad" ? `${cause} (${confidence} %)` : `${cause} (warning)`),
    nodes.map((node) => [short(node), " "]),
    h("ul", {}, lines),
    h("strong", {}, advice),
  );
}

async function diagnosis() {
  const { findings, warnings, heard, unheard } = await get("doctor");
  return [
    h("p", { class: "faint" }, `Asked ${heard} nodes.`, unheard.length > 0 && ` No answer from ${unheard.join(", ")}.`),
    findings.map((finding) => findingCard(finding, "bad")),
    findings.length === 0 &&
      card("good", warnings.length > 0 ? "Nothing was found besides these warnings." : "No problems found."),
    warnings.map((warning) => findingCard(warning, "warn")),
  ];
}

export async function doctor() {
  // The core waits for nodes that are gone, so the page does not wait for the core. Nothing is below this box.
  const said = h("div", { "aria-live": "polite" }, empty("Asking all nodes …"));
  diagnosis()
    .catch(failure)
    .then((content) => update(said, content));
  return [h("h1", {}, "Doctor"), said];
}
