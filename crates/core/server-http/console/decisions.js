// Recent decisions, the way of one from request to answer, and requests that are only tried.

import { get } from "./api.js";
import { badge, card, code, empty, failure, field, form, h, link, live, omitted, path, short, table, when } from "./dom.js";
import { routeTable } from "./routes.js";

/** @import { Content, Json, View } from "./dom.js" */

const LIVE_MAX = 50;

/** The most that a core lists. */
const LISTED_MAX = 1000;

/** @param {View} view */
export async function decisions(view) {
  if (view.rest) return [h("h1", {}, "Decision ", code(view.rest)), await get(`decisions/${encodeURIComponent(view.rest)}`).then(explained)];
  /** @param {Json} one */
  const row = (one) => [when(one.time), link(`decisions/${one.id}`, [`${one.method} `, path(one.target)]), one.principal, one.plugin, one.action?.replace("_", " "), badge(one.status)];
  const none = empty("This core has routed no request yet. ", link("try", "Try one"), ".");
  /** @param {Json[]} shown */
  const list = (shown) => table(["Time", "Request", "User", "Plugin", "Decision", "Status"], shown.map(row), none);
  if (view.query.has("more")) {
    const all = (await get(`decisions?limit=${LISTED_MAX}`)).decisions;
    const older = omitted(`These are the newest ${all.length} that this core remembers. The setting `, code("decisions.log.file"), " keeps older ones.");
    return [h("h1", {}, "Decisions"), h("p", {}, link("decisions", "Follow new decisions")), list(all), older];
  }
  const render = async () => {
    const newest = (await get(`decisions?limit=${LIVE_MAX + 1}`)).decisions;
    const older = newest.length > LIVE_MAX && omitted(`These are the newest ${LIVE_MAX} of this core. `, link("decisions?more", "Show more"));
    return [list(newest.slice(0, LIVE_MAX)), older];
  };
  return [h("h1", {}, "Decisions"), await live(view, render)];
}

/** @param {View} view */
export async function trial({ query }) {
  /** @param {string} label @param {string} name @param {Json} [more] */
  const input = (label, name, more = {}) => field(label, { name, value: query.get(name), ...more }, name === "url");
  /** @param {string} label @param {string} name */
  const lines = (label, name) => h("label", { class: "wide" }, label, h("textarea", { name, rows: 1 }, new Text(query.get(name) ?? "")));
  /** @param {URLSearchParams} values */
  const send = (values) => {
    if (String(values) === String(query)) dispatchEvent(new Event("hashchange"));
    else location.hash = `#/try?${values}`;
  };
  return [
    h("h1", {}, "Try a request"),
    form({}, send,
      input("Method", "method", { placeholder: "GET" }),
      input("Path or URL", "url", { placeholder: "/artifacts/static/docs/file/hello.txt", required: "", autofocus: "" }),
      input("As", "principal", { placeholder: "user/ada" }), input("Why not this plugin", "why_not"),
      lines("Headers, one per line", "headers"), lines("Body", "body"), h("button", { type: "submit" }, "Decide")),
    query.has("url") ? await get(`explain?${query}`).then(explained, failure) : empty("The request is decided, but not sent. Only a group is asked which member answers."),
  ];
}

/** @param {Json} record @returns {Promise<Content>} */
async function explained(record) {
  /** @param {Json} replica */
  const replica = ({ node, service, verdict }) => [short(node), code(service), verdict.verdict.replace("_", " "), verdict.because];
  const lookups = (record.trail?.lookups ?? []).map((/** @type {Json[]} */ pair) => pair.map((part) => code(JSON.stringify(Object.values(part)[0]))));
  const { now_ns: now, blobs = [] } = (record.trail ?? record.attempt)?.input?.observed ?? {};
  for (const { repository, digest, size, error } of blobs) lookups.push([code(`oci.blob("${repository}@${digest}")`), error ?? (size === null ? "nothing" : `${size} bytes`)]);
  if (now !== undefined) lookups.push([code("time.now_ns()"), new Date(now / 1e6).toISOString()]);
  /** @param {string} title @param {string[]} head @param {Content[][]} rows */
  const section = (title, head, rows) => rows.length > 0 && [h("h2", {}, title), table(head, rows)];
  return [
    way(record),
    section(`Why not ${record.why_not?.plugin}`, ["Condition", "Holds", "Because"], (record.why_not?.conditions ?? []).map((/** @type {Json} */ one) => [one.condition, one.held ? "yes" : "no", one.because])),
    routeTable("The route that matched", (record.rules ?? []).filter((/** @type {Json} */ one) => one.rule.startsWith("gossamer_routes[")).map((/** @type {Json} */ one) => one.value)),
    source({ ...record, lines: await allLines(record) }),
    section("Instances, in the order in which they are tried", ["Node", "Address", "Verdict", "Because"], record.replicas.map(replica)),
    section("What the policy asked the registry", ["Question", "Answer"], lookups),
    section("Other plugins", ["Plugin", "Not chosen because"], (record.passed_over ?? []).map((/** @type {Json} */ one) => [one.plugin, one.because])),
  ];
}

/** @param {Json} record */
function way({ method, target, principal, selected, decision, denied_by: deniedBy, trail, replicas, status, detail, failure: failed, handler }) {
  /** @param {string} title @param {Content} what @param {Content} [note] @param {string} [tone] */
  const stop = (title, what, note, tone = "") =>
    h("li", { class: `card ${tone}` }, h("span", { class: "faint" }, title), h("strong", {}, what), h("span", { class: "faint" }, note));
  const chosen = replicas.find((/** @type {Json} */ replica) => replica.verdict.verdict === "chosen");
  const isUnsent = handler && decision?.action === "forward" && status === 200;
  return h("ol", { class: "way", "aria-label": "The way of the request" },
    stop("Request", [`${method} `, path(target)], principal),
    selected && stop("Plugin", `${selected.plugin} ${selected.version}`, selected.because),
    decision && stop(deniedBy ? `Policy ${deniedBy.policy}` : "Policy", decision.action.replace("_", " "), decision.reason ?? decision.location ?? (decision.key ? path(decision.key) : null) ?? (trail && `${trail.how}, ${trail.micros} µs`)),
    chosen && stop("Instance", short(chosen.node), chosen.service),
    decision?.action === "blob" && stop("Registry", short(decision.digest), path(decision.repository)),
    stop("Answer", isUnsent ? "the plugin's" : status, failed ?? detail, status < 400 ? "good" : "bad"));
}

/** The lines that have a statement, and those between them if the core still has that version of the policy.
 * @param {Json} record @returns {Promise<Json[]>} */
async function allLines({ lines, selected, denied_by: deniedBy }) {
  if (!lines?.length || !selected || deniedBy) return lines;
  const { sources } = await get(`policies/${selected.plugin}`).catch(() => ({ sources: [] }));
  /** @type {string[]} */
  const texts = sources.find((/** @type {Json} */ one) => one.policy === selected.policy)?.module.trimEnd().split("\n") ?? [];
  if (!lines.every((/** @type {Json} */ line) => texts[line.number - 1] === line.text)) return lines;
  const known = new Map(lines.map((/** @type {Json} */ line) => [line.number, line]));
  return texts.map((text, index) => known.get(index + 1) ?? { number: index + 1, text }).slice(lines[0].number - 1);
}

/** @param {Json} record */
function source({ lines, bodies = [], rules_unknown: unknown }) {
  if (!lines?.length) return unknown && empty(`The policy cannot be shown: ${unknown}.`);
  const held = new Set(bodies.filter((/** @type {Json} */ body) => body.verdict === "held").map((/** @type {Json} */ body) => body.line));
  const failed = new Set(bodies.map((/** @type {Json} */ body) => body.failed_line));
  /** @param {Json} line */
  const row = ({ number, text, reached }) => {
    const [tone, mark] = failed.has(number) ? ["bad", "✗"] : held.has(number) ? ["good", "✓"] : [reached && "reached", ""];
    return h("div", { class: tone }, h("span", {}, number), h("span", {}, mark), h("pre", {}, text || " "));
  };
  return [h("h2", {}, "Policy"), h("p", { class: "faint" }, "✓ a rule that held, ✗ a condition that did not. Faint lines were not reached."), card("source", lines.map(row))];
}
