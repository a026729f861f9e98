// Teams: what they own, and the tokens of their robots.

import { FIELDS } from "./advice.js";
import { get, post, remove } from "./api.js";
import { demandsInWords } from "./demands.js";
import { dialogButton } from "./dialog.js";
import { action, card, command, empty, failure, h, later, link, path, shownName, size, table } from "./dom.js";
import { definitions } from "./facts.js";
import { longNames } from "./formats.js";
import { below, change, choice, create, formButton, input, suggesting, titled, typed, words } from "./forms.js";
import { teamFlaws } from "./guards.js";
import { addButton, memberTable, robotsOf } from "./members.js";
import { mayManage, roleOf, teamsOf } from "./roles.js";
import { newRepository } from "./settings.js";
import { fixed } from "./suggestions.js";
import { allTokens, lifetime, tokenTable } from "./tokens.js";
import { repositoryUsage } from "./usage.js";

/** @import { View } from "./dom.js" */
/** @import { Session, TeamResource } from "./types/openapi.d.ts" */

const GIB = 2 ** 30;

/** As people write them. @param {string[]} patterns */
const inShort = (patterns) => patterns.map((pattern) => shownName(pattern).replace(/\/\*\*$/, "")).join(", ");

/** @param {TeamResource} team */
const quota = ({ quota_bytes: bytes }) => (typeof bytes === "number" ? size(bytes) : "none");

/** @param {View} view */
export async function teams({ rest, session }) {
  if (rest) return teamPage(session, rest);
  /** @param {TeamResource} one */
  const row = (one) => [
    link(`teams/${one.name}`, one.name),
    roleOf(session, one.name),
    Object.keys(one.members).length,
    path(inShort(one.repositories)),
    quota(one),
  ];
  const none = session.may_observe
    ? "There is no team yet. A team owns repositories, and its members have roles in them."
    : "You are in no team.";
  return [
    titled("h1", "Teams", session.may_administer && newTeam(session)),
    table(["Team", "Your role", "Members", "Owns", "Quota"], (await teamsOf(session)).map(row), empty(none)),
    session.may_observe && h("p", {}, link("guard", "The guards of teams and of the whole registry")),
  ];
}

/** @param {Session} session @param {string} name */
async function teamPage(session, name) {
  const team = await get("teams/{name}", { name });
  const role = roleOf(session, name);
  const manages = mayManage(session, name);
  const [guard, tokens] = await Promise.all([
    get("guards/{name}", { name: `team:${name}` }),
    manages && robotTokens(team).catch(failure),
  ]);
  const query = new URLSearchParams({ team: name });
  const guardLink = link(`guard/team:${name}`, manages ? "Guard, blocks and waivers" : "Its guard");
  // Each part that comes late brings the next one with it, so that nothing is pushed down.
  const stored = get("usage", { team: name }).then(repositoryUsage, failure);
  return [
    titled("h1", below(link("teams", "Teams"), name), session.may_administer && [editButton(team), deleteButton(name)]),
    card(
      "",
      definitions([
        ["Owns", inShort(team.repositories)],
        ["Quota", quota(team)],
        ["Your role", role],
        ["Guard", demandsInWords(guard)],
        [
          "See also",
          [guardLink, " · ", link(`usage?${query}`, "Its usage"), " · ", link(`activity?${query}`, "Its activity")],
        ],
      ]),
    ),
    titled("h2", "Members", manages && addButton(session, team)),
    memberTable(session, team),
    tokens && [titled("h2", "Tokens of its robots", !session.access_token && newToken(team)), tokens],
    titled("h2", "Repositories", (manages || role === "maintainer") && newRepository(name)),
    later(stored.then((repositories) => [repositories, teamFlaws(session, name)])),
  ];
}

// === what administrators change ===

/** @param {{ value?: string, placeholder?: string, required?: "" }} patterns @param {number | null} [quotaBytes] */
const shareFields = (patterns, quotaBytes) => [
  input(
    "Repositories",
    { name: "repositories", ...patterns },
    "shop means the images below shop/. */shop-* means repositories such as npm/shop-all, in every format.",
  ),
  input(FIELDS.quota, { name: "quota", type: "number", min: 0, step: "any", value: quotaBytes && quotaBytes / GIB }),
];

/** @param {URLSearchParams} values */
async function share(values) {
  const patterns = await longNames(words(values, "repositories"));
  return {
    repositories: patterns.map((pattern) => pattern.replace(/(\/\*{0,2})?$/, "/**")),
    quota_bytes: values.has("quota") ? Math.round(Number(values.get("quota")) * GIB) : undefined,
  };
}

/** @param {Session} session */
function newTeam(session) {
  // The console gives this one also where the core has not adopted it as a default.
  const usual = [...new Set([...session.team_patterns, "artifacts/*/{team}-*/**"])];
  const placeholder = inShort(usual).replaceAll("{team}", "NAME");
  const fields = () => [input("Name", { name: "name", required: "" }), shareFields({ placeholder })];
  return formButton("New team", "Create", fields, async (values) => {
    const name = typed(values, "name") ?? "";
    const wanted = await share(values);
    if (wanted.repositories.length === 0) wanted.repositories = usual.map((one) => one.replace("{team}", () => name));
    await create("teams", name, wanted);
    return `teams/${name}`;
  });
}

/** @param {TeamResource} team */
function editButton(team) {
  const value = inShort(team.repositories);
  const fields = () => shareFields({ value, required: "" }, team.quota_bytes);
  return formButton("Edit", "Save", fields, async (values) => {
    const wanted = await share(values);
    return change("teams", team.name, (stored) => {
      if (values.get("repositories") !== value) stored.repositories = wanted.repositories;
      if (wanted.quota_bytes !== (team.quota_bytes ?? undefined)) stored.quota_bytes = wanted.quota_bytes;
    });
  });
}

/** @param {string} name The team's. */
function deleteButton(name) {
  const question = `Delete the team ${name}? Its members lose their roles, and its webhooks and its robots' tokens end. Its repositories stay.`;
  return action("Delete team", question, async () => {
    await remove("teams/{name}", { name });
    history.replaceState(null, "", "#/teams");
  });
}

// === the tokens of robots ===

/** @param {TeamResource} team */
async function robotTokens(team) {
  const ofEach = await Promise.all(robotsOf(team).map((robot) => allTokens(`robot/${team.name}/${robot}`)));
  return tokenTable(ofEach.flat(), () => true);
}

/** @param {TeamResource} team */
const newToken = (team) =>
  dialogButton("New token for CI", async () => ({
    content: [
      suggesting(
        "Robot",
        { name: "robot", value: "ci", required: "" },
        fixed(robotsOf(team)),
        "It joins the team, and works only in the team's repositories.",
      ),
      input("Name of the token", { name: "name", value: "builds", required: "" }),
      choice("Rights", { name: "rights", value: "pull, push" }, [["pull"], ["pull, push"], ["pull, push, delete"]]),
      input("Days", { name: "days", type: "number", min: 1, placeholder: 90 }),
    ],
    button: "Create",
    next: async (values) => {
      const { token, owner } = await post("access-tokens", {
        team: team.name,
        robot: typed(values, "robot"),
        name: typed(values, "name") ?? "",
        rights: words(values, "rights"),
        ttl_seconds: lifetime(values),
      });
      return {
        content: [h("p", {}, `Copy the token of ${owner} now: it cannot be shown again.`), command(token ?? "")],
        hasChanged: true,
      };
    },
  }));
