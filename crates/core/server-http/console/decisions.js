// Recent decisions, the way of one from request to answer, and requests that are only tried.

import { get } from "./api.js";
import {
  badge,
  card,
  code,
  empty,
  exactly,
  failure,
  field,
  form,
  h,
  link,
  live,
  omitted,
  path,
  short,
  size,
  table,
} from "./dom.js";
import { routeTable } from "./routes.js";

/** @import { Attributes, Content, View } from "./dom.js" */
/** @import { Decision, DecisionSummary, Explanation, Replica, SourceLine } from "./types/openapi.d.ts" */

/** @typedef {{ reason?: string, location?: string, key?: string | null, repository?: string, digest?: string }} Particulars What a decision has besides its action. */
/** @typedef {{ repository: string, digest: string, size: number | null, error?: string }} ObservedBlob */
/** @typedef {{ input?: { observed?: { now_ns?: number, blobs?: ObservedBlob[] } } | null }} Evaluation */

const LIVE_MAX = 50;

/** The most that a core lists. */
const LISTED_MAX = 1000;

/** @param {View} view */
export async function decisions(view) {
  if (view.rest)
    return [h("h1", {}, "Decision ", code(view.rest)), await get("decisions/{id}", { id: view.rest }).then(explained)];
  /** @param {DecisionSummary} one */
  const row = (one) => [
    exactly(one.time),
    link(`decisions/${one.id}`, [`${one.method} `, path(one.target)]),
    one.principal,
    one.plugin,
    one.action?.replace("_", " "),
    badge(one.status),
  ];
  const none = empty("This core has routed no request yet. ", link("try", "Try one"), ".");
  /** @param {DecisionSummary[]} shown */
  const list = (shown) => table(["Time", "Request", "User", "Plugin", "Decision", "Status"], shown.map(row), none);
  if (view.query.has("more")) {
    const all = (await get("decisions", { limit: LISTED_MAX })).decisions;
    const older = omitted(
      `These are the newest ${all.length} that this core remembers. The setting `,
      code("decisions.log.file"),
      " keeps older ones.",
    );
    return [h("h1", {}, "Decisions"), h("p", {}, link("decisions", "Follow new decisions")), list(all), older];
  }
  const render = async () => {
    const newest = (await get("decisions", { limit: LIVE_MAX + 1 })).decisions;
    const older =
      newest.length > LIVE_MAX &&
      omitted(`These are the newest ${LIVE_MAX} of this core. `, link("decisions?more", "Show more"));
    return [list(newest.slice(0, LIVE_MAX)), older];
  };
  return [h("h1", {}, "Decisions"), await live(view, render)];
}

/** @param {View} view */
export async function trial({ query }) {
  /** @param {string} label @param {string} name @param {Attributes} [more] */
  const input = (label, name, more = {}) => field(label, { name, value: query.get(name), ...more }, name === "url");
  /** @param {string} label @param {string} name */
  const lines = (label, name) =>
    h("label", { class: "wide" }, label, h("textarea", { name, rows: 1 }, new Text(query.get(name) ?? "")));
  /** @param {URLSearchParams} values */
  const send = (values) => {
    if (String(values) === String(query)) dispatchEvent(new Event("hashchange"));
    else location.hash = `#/try?${values}`;
  };
  return [
    h("h1", {}, "Try a request"),
    form(
      {},
      send,
      input("Method", "method", { placeholder: "GET" }),
      input("Path or URL", "url", {
        placeholder: "/artifacts/static/docs/file/hello.txt",
        required: "",
        autofocus: "",
      }),
      input("As", "principal", { placeholder: "user/ada" }),
      input("Why not this plugin", "why_not"),
      lines("Headers, one per line", "headers"),
      lines("Body", "body"),
      h("button", { type: "submit" }, "Decide"),
    ),
    query.has("url")
      ? await explain(query).then(explained, failure)
      : empty("The request is decided, but not sent. Only a group is asked which member answers."),
  ];
}

/** @param {URLSearchParams} query The fields of the form. */
const explain = (query) =>
  get("explain", {
    url: query.get("url") ?? "",
    method: query.get("method"),
    principal: query.get("principal"),
    groups: query.get("groups"),
    why_not: query.get("why_not"),
    headers: query.get("headers"),
    body: query.get("body"),
  });

/** @param {Explanation} record @returns {Promise<Content>} */
async function explained(record) {
  const conditions = (record.why_not?.conditions ?? []).map((one) => [
    one.condition,
    one.held ? "yes" : "no",
    one.because,
  ]);
  const matched = (record.rules ?? [])
    .filter(({ rule }) => rule.startsWith("gossamer_routes["))
    .map(({ value }) => value);
  const passedOver = (record.passed_over ?? []).map(({ plugin, because }) => [plugin, because]);
  return [
    way(record),
    section(`Why not ${record.why_not?.plugin}`, ["Condition", "Holds", "Because"], conditions),
    routeTable("The route that matched", matched),
    source(record, await allLines(record)),
    section(
      "Instances, in the order in which they are tried",
      ["Node", "Address", "Verdict", "Because"],
      record.replicas.map(replicaRow),
    ),
    section("What the policy asked the registry", ["Question", "Answer"], lookups(record)),
    section("Other plugins", ["Plugin", "Not chosen because"], passedOver),
  ];
}

/** @param {string} title @param {string[]} head @param {Content[][]} rows */
const section = (title, head, rows) => rows.length > 0 && [h("h2", {}, title), table(head, rows)];

/** @param {Replica} replica */
const replicaRow = ({ node, service, verdict }) => [
  short(node),
  code(service),
  verdict.verdict.replace("_", " "),
  verdict.because,
];

/** Each question of the policy with its answer. @param {Explanation} record @returns {Content[][]} */
function lookups({ trail, attempt }) {
  /** @type {Content[][]} */
  const rows = (trail?.lookups ?? []).map((pair) => pair.map(withoutKind));
  const evaluation = /** @type {Evaluation | null | undefined} */ (trail ?? attempt);
  const { now_ns: now, blobs = [] } = evaluation?.input?.observed ?? {};
  for (const blob of blobs) {
    const answer = blob.error ?? (blob.size === null ? "nothing" : size(blob.size));
    rows.push([code(`oci.blob("${blob.repository}@${blob.digest}")`), answer]);
  }
  if (now !== undefined) rows.push([code("time.now_ns()"), new Date(now / 1e6).toISOString()]);
  return rows;
}

/** A question or an answer is an object whose only key names its kind. @param {unknown} tagged */
const withoutKind = (tagged) => code(JSON.stringify(Object.values(tagged ?? {})[0]));

/** @param {Decision | null} decision */
const particulars = (decision) => /** @type {Particulars} */ (decision ?? {});

/** @param {string} title @param {Content} what @param {Content} [note] @param {string} [tone] */
const stop = (title, what, note, tone = "") =>
  h(
    "li",
    { class: `card ${tone}` },
    h("span", { class: "faint" }, title),
    h("strong", {}, what),
    h("span", { class: "faint" }, note),
  );

/** @param {Explanation} record */
function way(record) {
  const { selected, decision, denied_by: deniedBy, trail, status } = record;
  const { reason, location, key, repository, digest } = particulars(decision);
  const evaluation = trail && `${trail.how}, ${trail.micros} µs`;
  const note = reason ?? location ?? (key ? path(key) : evaluation);
  const chosen = record.replicas.find(({ verdict }) => verdict.verdict === "chosen");
  const isUnsent = record.handler && decision?.action === "forward" && status === 200;
  return h(
    "ol",
    { class: "way", "aria-label": "The way of the request" },
    stop("Request", [`${record.method} `, path(record.target)], record.principal),
    selected && stop("Plugin", `${selected.plugin} ${selected.version}`, selected.because),
    decision && stop(deniedBy ? `Policy ${deniedBy.policy}` : "Policy", decision.action.replace("_", " "), note),
    chosen && stop("Instance", short(chosen.node), chosen.service),
    decision?.action === "blob" && stop("Registry", short(digest), repository && path(repository)),
    stop("Answer", isUnsent ? "the plugin's" : status, record.failure ?? record.detail, status < 400 ? "good" : "bad"),
  );
}

/** The lines that have a statement, and those between them if the core still has that version of the policy.
 * @param {Explanation} record @returns {Promise<SourceLine[]>} */
async function allLines({ lines, selected, denied_by: deniedBy }) {
  if (!lines?.length || !selected || deniedBy) return lines ?? [];
  const details = await get("policies/{plugin}", { plugin: selected.plugin }).catch(() => null);
  const module = details?.sources.find(({ policy }) => policy === selected.policy)?.module;
  const texts = module?.trimEnd().split("\n") ?? [];
  if (!lines.every((line) => texts[line.number - 1] === line.text)) return lines;
  const known = new Map(lines.map((line) => [line.number, line]));
  const all = texts.map((text, index) => known.get(index + 1) ?? { number: index + 1, text, reached: false });
  return all.slice(lines[0].number - 1);
}

/** @param {Explanation} record @param {SourceLine[]} lines */
function source(record, lines) {
  if (lines.length === 0) return record.rules_unknown && empty(`The policy cannot be shown: ${record.rules_unknown}.`);
  const bodies = record.bodies ?? [];
  const held = new Set(bodies.filter((body) => body.verdict === "held").map((body) => body.line));
  const failed = new Set(bodies.map((body) => body.failed_line));
  /** @param {SourceLine} line */
  const row = ({ number, text, reached }) => {
    const [tone, mark] = failed.has(number)
      ? ["bad", "✗"]
      : held.has(number)
        ? ["good", "✓"]
        : [reached && "reached", ""];
    return h("div", { class: tone }, h("span", {}, number), h("span", {}, mark), h("pre", {}, text || " "));
  };
  return [
    h("h2", {}, "Policy"),
    h("p", { class: "faint" }, "✓ a rule that held, ✗ a condition that did not. Faint lines were not reached."),
    card("source", lines.map(row)),
  ];
}
