// Teams with their members and robots.

import { get, post, remove } from "./api.js";
import { dialogButton } from "./dialog.js";
import { action, card, code, command, empty, h, later, link, path, shownName, size, table } from "./dom.js";
import { definitions } from "./facts.js";
import { longNames } from "./formats.js";
import { change, choice, create, formButton, input, resourcePath, titled, typed, words } from "./forms.js";
import { teamFlaws } from "./guards.js";
import { ROLES, mayManage, principalOf, roleIn, teamsOf } from "./roles.js";
import { newRepository } from "./settings.js";
import { DAY_SECONDS, allTokens, tokenTable } from "./tokens.js";
import { repositoryUsage } from "./usage.js";

/** @import { Json, View } from "./dom.js" */

const GIB = 2 ** 30;

/** @param {Json} team @returns {string} */
const owned = (team) => team.repositories.map((/** @type {string} */ pattern) => shownName(pattern).replace(/\/\*\*$/, "")).join(", ");

/** @param {Json} team */
const quota = ({ quota_bytes: bytes }) => (bytes === undefined ? "none" : size(bytes));

/** @param {Json} [team] */
const shareFields = (team) => [
  input("Repositories", { name: "repositories", value: team && owned(team), required: Boolean(team), placeholder: "NAME, */NAME, */NAME-*" },
    "shop means the images below shop/. */shop-* means repositories such as npm/shop-all, in every format."),
  input("Quota in GiB", { name: "quota", type: "number", min: 0, step: "any", value: team?.quota_bytes && team.quota_bytes / GIB }),
];

/** @param {string[]} patterns @param {URLSearchParams} values */
const share = async (patterns, values) => ({
  repositories: (await longNames(patterns)).map((pattern) => pattern.replace(/(\/\*{0,2})?$/, "/**")),
  quota_bytes: values.has("quota") ? Math.round(Number(values.get("quota")) * GIB) : undefined,
});

const newTeam = () => formButton("New team", "Create", () => [input("Name", { name: "name", required: "" }), shareFields()], async (values) => {
  const name = typed(values, "name") ?? "";
  const patterns = values.has("repositories") ? words(values, "repositories") : [name, `*/${name}`, `*/${name}-*`];
  await create("teams", name, await share(patterns, values));
  return `teams/${name}`;
});

/** @param {View} view */
export async function teams({ rest, session }) {
  if (rest) return team(session, await get(resourcePath("teams", rest)));
  /** @param {Json} one */
  const row = (one) => [link(`teams/${one.name}`, one.name), roleIn(session, one), Object.keys(one.members).length, path(owned(one)), quota(one)];
  const none = session.may_observe ? "There is no team yet. A team owns repositories, and its members have roles in them." : "You are in no team.";
  return [
    titled("h1", "Teams", session.may_administer && newTeam()),
    table(["Team", "Your role", "Members", "Owns", "Quota"], (await teamsOf(session)).map(row), empty(none)),
  ];
}

/** @param {Json} session @param {Json} shown */
function team(session, shown) {
  const { name } = shown;
  const manages = mayManage(session, shown);
  const query = new URLSearchParams({ team: name });
  return [
    titled("h1", [link("teams", "Teams"), h("span", { class: "faint" }, " › "), name], session.may_administer && administration(shown)),
    card("", definitions([
      ["Owns", owned(shown)], ["Quota", quota(shown)], ["Your role", roleIn(session, shown)],
      ["See also", [link(`usage?${query}`, "Its usage"), " · ", link(`activity?${query}`, "Its activity")]],
    ])),
    titled("h2", "Members", manages && memberButton("Add a member", name)),
    members(shown, manages),
    titled("h2", "Repositories", (manages || roleIn(session, shown) === "maintainer") && newRepository(name)),
    later(get(`usage?${query}`).then(repositoryUsage)),
    teamFlaws(session, name),
    manages && [titled("h2", "Tokens of its robots", !session.access_token && newToken(name)), later(robotTokens(shown))],
  ];
}

/** @param {Json} shown */
function administration(shown) {
  /** @param {URLSearchParams} values */
  const save = async (values) => {
    const wanted = await share(words(values, "repositories"), values);
    if (values.get("repositories") === owned(shown)) wanted.repositories = shown.repositories;
    return change("teams", shown.name, (stored) => Object.assign(stored, wanted));
  };
  const question = `Delete the team ${shown.name}? Its members lose their roles, and its webhooks and its robots' tokens end. Its repositories stay.`;
  return [
    formButton("Edit", "Save", () => shareFields(shown), save),
    action("Delete team", question, () => remove(resourcePath("teams", shown.name)).then(() => history.replaceState(null, "", "#/teams"))),
  ];
}

/** @param {string} label @param {string} name The team's. @param {string} [member] @param {string} [role] */
const memberButton = (label, name, member, role = "developer") => formButton(label, "Save", () => [
  input("User or group", { name: "member", value: member, readonly: Boolean(member), required: "" },
    !member && "Such as bob or group/dev. With single sign-on, oidc/ISSUER/SUBJECT or group/ISSUER/GROUP."),
  choice("Role", { name: "role", value: role }, ROLES),
], (values) => change("teams", name, ({ members: all }) => (all[principalOf(typed(values, "member") ?? "")] = values.get("role"))));

/** @param {Json} shown @param {boolean} manages */
function members({ name, members: all, bindings = [] }, manages) {
  /** @param {string} member */
  const isFor = (member) => (/** @type {Json} */ binding) => member === `robot/${name}/${binding.robot}`;
  /** @param {string} member */
  const removal = (member) => {
    const effect = member.startsWith(`robot/${name}/`) ? "Its tokens end." : "Tokens that they have created for robots keep working.";
    return action("Remove", `Remove ${member} from ${name}? ${effect}`, () => change("teams", name, (stored) => {
      delete stored.members[member];
      stored.bindings = stored.bindings?.filter((/** @type {Json} */ binding) => !isFor(member)(binding));
    }));
  };
  const bound = (/** @type {Json} */ { issuer, claims }) => h("div", { class: "faint" }, `For builds of ${issuer} with `, code(JSON.stringify(claims)));
  const rows = Object.entries(all).map(([member, role]) => [
    [path(member), bindings.filter(isFor(member)).map(bound)], role,
    ...(manages ? [[memberButton("Change role", name, member, role), " ", removal(member)]] : []),
  ]);
  return table(["Member", "Role", ...(manages ? ["Change"] : [])], rows, empty("The team has no member yet."));
}

/** @param {Json} shown */
async function robotTokens({ name, members: all }) {
  const robots = Object.keys(all).filter((member) => member.startsWith(`robot/${name}/`));
  return tokenTable((await Promise.all(robots.map((owner) => allTokens({ owner })))).flat(), () => true);
}

/** @param {string} name The team's. */
const newToken = (name) => dialogButton("New token for CI", async () => ({
  content: [
    input("Robot", { name: "robot", value: "ci", required: "" }, "It joins the team, and works only in the team's repositories."),
    input("Name of the token", { name: "name", value: "builds", required: "" }),
    choice("Rights", { name: "rights", value: "pull, push" }, [["pull"], ["pull, push"], ["pull, push, delete"]]),
    input("Days", { name: "days", type: "number", min: 1, placeholder: 90 }),
  ],
  button: "Create",
  next: async (values) => {
    const { token, owner } = await post("access-tokens", {
      team: name, robot: typed(values, "robot"), name: typed(values, "name"), rights: words(values, "rights"),
      ttl_seconds: values.has("days") ? Number(values.get("days")) * DAY_SECONDS : null,
    });
    return { content: [h("p", {}, `Copy the token of ${owner} now: it cannot be shown again.`), command(token)], hasChanged: true };
  },
}));
