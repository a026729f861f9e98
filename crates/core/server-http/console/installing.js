// Chooses the URL that the commands name. Clients are set up for a group, so a member's content installs through that.

import { aboutRepository, uploadTarget } from "./about.js";
import { commands } from "./commands.js";
import { failure, h, nodes, omitted, shownName } from "./dom.js";

/** @import { Content, View } from "./dom.js" */
/** @import { Subject } from "./templates.js" */
/** @import { ContentGroup } from "./types/openapi.d.ts" */
/** @import { Repository } from "./types/plugins.d.ts" */

/** By member, the group that the user has come from or chosen. It holds for the member's other pages too.
 * @type {Map<string, string>} */
const lastChosen = new Map();

/** The repository whose URL the commands name at first.
 * @param {View} view @param {Repository} about @param {ContentGroup[]} groups The best first. */
export function chosenGroup(view, about, groups) {
  const names = [...groups.map(({ repository }) => repository), about.repository];
  const wanted = [view.query.get("through"), lastChosen.get(about.repository)].find(
    (name) => name && names.includes(name),
  );
  if (wanted) lastChosen.set(about.repository, wanted);
  // An image's own name always works, and clients are set up for a group itself.
  return wanted ?? (about.plugin && about.source !== "group" ? names[0] : about.repository);
}

/** The commands, and with groups the choice between them.
 * @param {View} view @param {Repository} about @param {Subject} subject @param {ContentGroup[]} groups The best first.
 * @returns {Promise<Content>} */
export async function installation(view, about, subject, groups) {
  if (groups.length === 0) return direct(view, about, subject);
  const names = [...groups.map(({ repository }) => repository), about.repository];
  const first = chosenGroup(view, about, groups);
  /** @param {string} name */
  const render = (name) => {
    const group = groups.find(({ repository }) => repository === name);
    return (group ? through(view, about, subject, group) : direct(view, about, subject)).catch(failure);
  };
  const box = h("div", {}, await render(first));
  const change = async () => {
    const name = select.value;
    remember(view, about, name);
    const content = await render(name);
    if (select.value === name) box.replaceChildren(...nodes(content));
  };
  /** @param {string} name */
  const option = (name) =>
    h(
      "option",
      { value: name, selected: name === first && "" },
      name === about.repository ? `${shownName(name)} itself` : `the group ${shownName(name)}`,
    );
  /** @type {HTMLSelectElement} */
  const select = h("select", { change }, names.map(option));
  return [h("label", { class: "through" }, about.plugin ? "Install through" : "Pull through", select), box];
}

/**
 * The URL has the choice, so that a reload or a copied link keeps it.
 * @param {View} view
 * @param {Repository} about
 * @param {string} name
 */
function remember(view, about, name) {
  lastChosen.set(about.repository, name);
  view.query.set("through", name);
  const [page, ...rest] = location.hash.split("?");
  const query = new URLSearchParams(rest.join("?"));
  query.set("through", name);
  history.replaceState(null, "", `${page}?${query}`);
}

/** @param {View} view @param {Repository} about @param {Subject} subject */
async function direct({ session }, about, subject) {
  const rights = (await uploadTarget(about)) ? ["create"] : [];
  return commands(session, { ...about, rights }, subject);
}

/** @param {View} view @param {Repository} member @param {Subject} subject @param {ContentGroup} group */
async function through({ session }, member, subject, { repository, name_in_group: name }) {
  const mayPublish = Boolean(await uploadTarget(member));
  const advice = mayPublish && omitted(`To publish, choose “${shownName(member.repository)} itself”.`);
  if (name) {
    const image = { ...member, repository: name, rights: [], is_public: false };
    return [await commands(session, image, { ...subject, stored: name }), advice];
  }
  const group = await aboutRepository(repository);
  const passesOn = mayPublish && (await uploadTarget(group))?.repository === member.repository;
  // A client needs the right to pull in both.
  const front = { ...group, is_public: group.is_public && member.is_public, rights: passesOn ? ["create"] : [] };
  return [await commands(session, front, subject), !passesOn && advice];
}
