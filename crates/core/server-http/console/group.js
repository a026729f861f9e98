// Shows the members of a group, and finds out which of them answers a request.

import { Refusal } from "./api.js";
import { callPlugin, filled, manage, ownName } from "./calls.js";
import { card, code, failure, field, form, h, link, nodes } from "./dom.js";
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

/** Nothing for another repository. The card of its upstream reports a plugin that is away.
 * @param {Json} repository @returns {Promise<Content>} */
export async function members(repository) {
  if (repository.is_snapshot || repository.presentation?.shows !== "packages" || !repository.presentation.actions?.fetched) return null;
  const call = `settings?${new URLSearchParams({ repository: repository.repository })}`;
  const settings = await manage(repository, "GET", call).then((answer) => answer.settings, () => null);
  if (!settings?.includes) return null;
  const result = h("div", { role: "status" });
  /** @param {URLSearchParams} values */
  const ask = async (values) => result.replaceChildren(...nodes(await explanation(repository, values.get("path") ?? "")));
  return card(
    "group",
    h("p", {}, h("strong", {}, "Group. "), "Clients also get the packages of these repositories:"),
    h("ol", {}, settings.includes.map(member)),
    settings.upload_to && h("p", {}, "Uploads go to ", code(settings.upload_to), "."),
    form({}, ask, field("Path below the group's URL", { name: "path", required: true }, true), h("button", {}, "Which member answers?")),
    result,
  );
}
