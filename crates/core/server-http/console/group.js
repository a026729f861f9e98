// Shows the members of a group and the groups of a member, and finds out which of them answers a request.

import { Refusal, get } from "./api.js";
import { callPlugin, filled, ownName } from "./calls.js";
import { code, failure, field, form, h, link, nodes, shownName, withCommas } from "./dom.js";
import { placeOf } from "./listing.js";

/** @import { Content } from "./dom.js" */
/** @import { ContentGroup } from "./types/openapi.d.ts" */
/** @import { Repository } from "./types/plugins.d.ts" */

/** The groups that serve a repository or one of its packages, the most useful first. No page fails for want of them.
 * @param {Repository} about @param {string | null} [name] That of the package. @returns {Promise<ContentGroup[]>} */
export const groupsOf = ({ repository }, name) =>
  get("content/groups", { repository, package: name ?? undefined }).then(
    ({ groups }) => groups,
    () => [],
  );

/**
 * An image has another name in each group.
 * @param {ContentGroup[]} groups
 * @param {string} [reference] Such as `:latest`.
 */
export const groupLinks = (groups, reference = "") =>
  withCommas(
    groups.map(({ repository, name_in_group: name }) => [
      link(placeOf(repository), shownName(repository)),
      name && [" as ", code(name + reference)],
    ]),
  );

/** @param {Repository} group @param {string} inclusion */
function member({ plugin }, inclusion) {
  const [name, patterns] = inclusion.split("=");
  if (plugin && !name.includes("/")) return h("li", {}, "A repository that you may not read");
  // The member of a group of images is a prefix.
  const place = plugin ? placeOf(`artifacts/${name}`) : placeOf("", { filter: `${name}/` });
  return h("li", {}, link(place, name), patterns && [", only for ", code(patterns)]);
}

/** @param {Repository} repository @param {string} path @returns {Promise<Content>} */
async function explanation(repository, path) {
  const lines = (/** @type {string | null} */ text) =>
    text &&
    h(
      "ul",
      {},
      text.split("; ").map((line) => h("li", {}, line)),
    );
  try {
    // Admission lets some HEAD requests pass, and without a query a core may answer alone.
    const answer = await callPlugin(
      repository,
      "GET",
      filled("/{name}/{path}?explain", { name: ownName(repository), path: path.replace(/^\/+/, "") }),
    );
    answer.body?.cancel();
    return lines(answer.headers.get("gossamer-members")) ?? "The group itself answers.";
  } catch (error) {
    return [failure(error), error instanceof Refusal && lines(error.members)];
  }
}

/** @param {Repository} repository @param {string[]} includes */
export function members(repository, includes) {
  const result = h("div", { role: "status" });
  /** @param {URLSearchParams} values */
  const ask = async (values) =>
    result.replaceChildren(...nodes(await explanation(repository, values.get("path") ?? "")));
  return h(
    "div",
    { class: "group" },
    h(
      "ol",
      {},
      includes.map((inclusion) => member(repository, inclusion)),
    ),
    repository.plugin &&
      form(
        {},
        ask,
        field("Path below the group's URL", { name: "path", required: true }, true),
        h("button", {}, "Which member answers?"),
      ),
    result,
  );
}
