// The versions of each plugin, and the way from one to the next.

import { get, post } from "./api.js";
import { action, badge, card, code, empty, h, link, live, omitted, short, table } from "./dom.js";
import { routeTable } from "./routes.js";

/** @import { View } from "./dom.js" */
/** @import { Body } from "./types/calls.d.ts" */
/** @import { Plan, Policy, PolicyVersion, Shadow, Tallies } from "./types/openapi.d.ts" */

/** @param {Plan} plan */
const planned = ({ pin, shadow, canary, ended }) => [
  pin && h("div", {}, `pinned to ${pin}`),
  shadow && h("div", {}, `shadowed by ${shadow}`),
  canary && h("div", {}, `canary ${canary.version} for ${canary.percent} % of the repositories`),
  ended && h("div", {}, `${ended.version} `, badge(ended.verdict), ` ${ended.reason}`),
];

/** @param {string} name @param {string} label @param {string} question @param {Body<"policies/{plugin}", "post">} command */
const ask = (name, label, question, command) =>
  action(label, question, () => post("policies/{plugin}", command, { plugin: name }));

/** @param {Policy} policy */
const steps = ({ name, plan }) => [
  plan.canary && [ask(name, "Promote", `Route all of ${name} to ${plan.canary.version}?`, { command: "promote" }), " "],
  (plan.canary || plan.previous) && [ask(name, "Roll back", `Roll ${name} back?`, { command: "rollback" }), " "],
  plan.shadow && [ask(name, "End shadow", `End the shadow of ${name}?`, { command: "unshadow" }), " "],
  plan.pin && ask(name, "Unpin", `Let the newest version of ${name} decide?`, { command: "unpin" }),
];

/** @param {View} view */
export async function rollouts(view) {
  if (view.rest) return [h("h1", {}, `Rollout of ${view.rest}`), await live(view, () => rollout(view.rest))];
  /** @param {Policy} policy */
  const row = (policy) => [
    link(`rollouts/${policy.name}`, policy.name),
    policy.active,
    policy.versions.map((one) => one.version).join(", "),
    planned(policy.plan),
    steps(policy),
  ];
  const render = async () =>
    table(
      ["Plugin", "Active", "Versions", "Plan", "Next step"],
      (await get("policies")).policies.map(row),
      empty("No plugin has announced a version."),
    );
  return [h("h1", {}, "Rollouts"), await live(view, render)];
}

/** @param {string} plugin */
async function rollout(plugin) {
  const policy = await get("policies/{plugin}", { plugin });
  const { name, active, plan, guard } = policy;
  /** @param {PolicyVersion} one */
  const version = ({ version, policy: digest }) => [
    version,
    short(digest),
    version === active ? h("span", { class: "badge good" }, "active") : null,
    version === active
      ? !plan.pin &&
        ask(name, "Pin", `Keep ${name} at ${version}, also if a newer one joins?`, { command: "pin", version })
      : // The core compares a shadow or a canary with the active version, so it needs one.
        active !== null && [
          ask(name, "Shadow", `Let ${version} decide beside ${active}, without effect?`, {
            command: "shadow",
            version,
          }),
          " ",
          ask(name, "Canary", `Route 10 % of the repositories of ${name} to ${version}?`, {
            command: "canary",
            version,
            percent: 10,
          }),
        ],
  ];
  /** @param {Shadow} shadow */
  const shadow = ({ shadow, different, requests, differences, others }) => [
    h("h2", {}, `Shadow ${shadow}: ${different} of ${requests} requests differ`),
    table(
      ["Times", "Now", "Shadow", "For example"],
      differences.map((one) => [one.count, one.from, one.to, code(`${one.witness.method} ${one.witness.path}`)]),
    ),
    others > 0 && omitted(`${others} more differ in other ways, of which the core keeps no example.`),
  ];
  return [
    Object.keys(plan).length > 0 && card("", planned(plan), h("div", { class: "row" }, steps(policy))),
    table(["Version", "Policy", "State", "Next step"], policy.versions.map(version), empty("No version is admitted.")),
    policy.versions.length === 1 &&
      empty("To roll out another version, pin this one, and then start an instance of the other."),
    policy.not_routed.map((one) => card("warn", `${one.version} is not routed to: ${one.reason}`)),
    guard && tallies(guard),
    policy.shadows.map(shadow),
    policy.sources.map((one) => routeTable(`Routes of ${one.version}`, one.routes ?? [])),
  ];
}

/** What decides whether a canary is rolled back. @param {Tallies} counted */
function tallies(counted) {
  const sides = [
    { name: "canary", answers: counted.canary, events: counted.canary_events },
    { name: "active", answers: counted.active, events: counted.active_events },
  ];
  const rows = sides.map(({ name, answers, events }) => [
    name,
    answers.requests,
    answers.evaluation_failures,
    answers.server_errors,
    events && `${events.failures} of ${events.attempts}`,
  ]);
  return table(["Version", "Requests", "Failed evaluations", "Server errors", "Failed attempts at events"], rows);
}
