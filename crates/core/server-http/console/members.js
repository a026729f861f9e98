// The members of a team, and their roles.

import { FIELDS } from "./advice.js";
import { claimsInWords } from "./changes.js";
import { action, empty, h, path, table } from "./dom.js";
import { change, choice, formButton, input, suggesting, typed } from "./forms.js";
import { mayManage, principalOf } from "./roles.js";
import { principalNames } from "./suggestions.js";

/** @import { RobotBinding, Session, TeamResource } from "./types/openapi.d.ts" */

const ROLES = [
  ["reader", "reader: pulls"],
  ["developer", "developer: also publishes"],
  ["maintainer", "maintainer: also deletes and configures"],
  ["owner", "owner: also manages members, webhooks and the guard"],
];

/** The names that its robots have within the team. @param {TeamResource} team */
export function robotsOf({ name, members }) {
  const prefix = `robot/${name}/`;
  return Object.keys(members)
    .filter((member) => member.startsWith(prefix))
    .map((member) => member.slice(prefix.length));
}

/** @param {string} team @param {RobotBinding} binding */
const memberOf = (team, { robot }) => `robot/${team}/${robot}`;

/** @param {Session} session @param {TeamResource} team */
export function memberTable(session, { name, members, bindings = [] }) {
  const manages = mayManage(session, name);
  /** @param {RobotBinding} binding */
  const bound = (binding) =>
    h("div", { class: "lines faint" }, `For builds of ${binding.issuer} whose ${claimsInWords(binding)}`);
  const rows = Object.entries(members).map(([member, role]) => [
    [path(member), bindings.filter((binding) => memberOf(name, binding) === member).map(bound)],
    role,
    ...(manages ? [[roleButton(name, member, role), " ", removeButton(name, member)]] : []),
  ]);
  return table(["Member", "Role", ...(manages ? ["Change"] : [])], rows, empty("The team has no member yet."));
}

/** @param {string} value */
const roleField = (value) => choice(FIELDS.role, { name: "role", value }, ROLES);

/** @param {string} team @param {URLSearchParams} values */
function setRole(team, values) {
  const member = principalOf(typed(values, "member") ?? "");
  return change("teams", team, ({ members }) => (members[member] = values.get("role") ?? ""));
}

/** @param {Session} session @param {TeamResource} team */
export function addButton(session, { name, members }) {
  // The robot of another team can work only there.
  const candidates = principalNames(session, (one) => !Object.hasOwn(members, one) && !/^robot\/.*\//.test(one));
  const hint = "Such as bob or group/dev. Otherwise group/ISSUER/GROUP, oidc/ISSUER/SUBJECT or ldap/DIRECTORY/NAME.";
  const fields = () => [
    suggesting("User or group", { name: "member", required: "" }, candidates, hint),
    roleField("developer"),
  ];
  return formButton("Add a member", "Save", fields, (values) => setRole(name, values));
}

/** @param {string} team @param {string} member @param {string} role */
function roleButton(team, member, role) {
  const fields = () => [input("User or group", { name: "member", value: member, readonly: "" }), roleField(role)];
  return formButton("Change role", "Save", fields, (values) => setRole(team, values));
}

/** @param {string} team @param {string} member */
function removeButton(team, member) {
  const effect = member.startsWith(`robot/${team}/`)
    ? "Its tokens end."
    : "Tokens that they have created for robots keep working.";
  return action("Remove", `Remove ${member} from ${team}? ${effect}`, () =>
    change("teams", team, (stored) => {
      delete stored.members[member];
      stored.bindings = stored.bindings?.filter((binding) => memberOf(team, binding) !== member);
    }),
  );
}
