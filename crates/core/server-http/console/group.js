// Shows the members of a group, and finds out which of them answers a request.

import { Refusal } from "./api.js";
import { callPlugin, filled, ownName } from "./calls.js";
import { code, failure, field, form, h, link, nodes } from "./dom.js";
import { placeOf } from "./listing.js";

/** @import { Content, Json } from "./dom.js" */

/** @param {string} inclusion */
function member(inclusion) {
  const [name, patterns] = inclusion.split("=");
  if (!name.includes("/")) return h("li", {}, "A repository that you may not read");
  return h("li", {}, link(placeOf(`artifacts/${name}`, {}), name), patterns && [", only for ", code(patterns)]);
}

/** @param {Json} repository @param {string} path @returns {Promise<Content>} */
async function explanation(repository, path) {
  const lines = (/** @type {string | null} */ text) => text && h("ul", {}, text.split("; ").map((line) => h("li", {}, line)));
  try {
    // Admission lets some HEAD requests pass, and without a query a core may answer alone.
    const answer = await callPlugin(repository, "GET", filled("/{name}/{path}?explain", { name: ownName(repository), path: path.replace(/^\/+/, "") }));
    answer.body?.cancel();
    return lines(answer.headers.get("gossamer-members")) ?? "The group itself answers.";
  } catch (error) {
    return [failure(error), error instanceof Refusal && lines(error.members)];
  }
}

/** @param {Json} repository @param {string[]} includes */
export function members(repository, includes) {
  const result = h("div", { role: "status" });
  /** @param {URLSearchParams} values */
  const ask = async (values) => result.replaceChildren(...nodes(await explanation(repository, values.get("path") ?? "")));
  return h("div", { class: "group" },
    h("ol", {}, includes.map(member)),
    h("span", { class: "faint" }, "Clients get their packages at this URL. The list below has only what the group itself stores."),
    form({}, ask, field("Path below the group's URL", { name: "path", required: true }, true), h("button", {}, "Which member answers?")),
    result);
}
