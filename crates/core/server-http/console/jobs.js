// Deployed projects, their runs, and the output of one.

import { get, post, repositories } from "./api.js";
import { action, badge, card, code, empty, h, link, live, table, when } from "./dom.js";
import { formats } from "./formats.js";
import { Output } from "./output.js";

/** @import { Json, View } from "./dom.js" */

/** The words that find the repositories in which projects are deployed. */
const PROJECTS = "artifacts/jobs/ /project";

/** The core reads all names of repositories for each answer, so a tab asks only this often. */
const ASK_AGAIN_MS = 60_000;

/** How long the first page waits for that answer. Until it comes, the menu has the entry. */
const WAIT_MS = 1000;

/** By user. @type {Map<string, boolean>} */
const seesProjects = new Map();

/** The users for whom the core was asked recently. @type {Set<string>} */
const asked = new Set();

/** Whether the page has anything to show to this user. After an error it may have, so the menu keeps it. @param {Json} session */
export async function hasProjects({ principal, may_list: mayList }) {
  if (!mayList) return false;
  if (!asked.has(principal)) {
    const asking = ask(principal);
    if (!seesProjects.has(principal)) await Promise.race([asking, new Promise((resolve) => setTimeout(resolve, WAIT_MS))]);
  }
  return seesProjects.get(principal) ?? true;
}

/** @param {string} principal */
async function ask(principal) {
  asked.add(principal);
  setTimeout(() => asked.delete(principal), ASK_AGAIN_MS);
  const sees = async () => (await formats()).some(({ plugin }) => plugin === "jobs") && (await repositories(PROJECTS)).repositories.length > 0;
  seesProjects.set(principal, await sees().catch(() => true));
}

/** @param {View} view */
export async function jobs(view) {
  const [name, id] = view.rest.split("/").map(encodeURIComponent);
  if (id) {
    const output = new Output(`artifacts/jobs/${name}/runs/${id}`);
    const { rights } = await get(`content/repository?repository=artifacts/jobs/${name}`).catch(() => ({ rights: [] }));
    return [h("h1", {}, id), await live(view, () => run(name, id, output, rights.includes("deploy"), view.query))];
  }
  if (name) return [h("h1", {}, `Jobs of ${name}`), await live(view, () => project(name, view.query))];
  const page = await repositories(PROJECTS, Number(view.query.get("offset") ?? 0));
  const names = page.repositories.flatMap((/** @type {string} */ one) => one.match(/^artifacts\/jobs\/([^/]+)\/project$/)?.[1] ?? []);
  const none = empty("No project that you may pull is deployed. With the jobs plugin running, ", code("gossamer job deploy"), " deploys one.");
  return [
    h("h1", {}, "Jobs"),
    table(["Project"], names.map((/** @type {string} */ one) => [link(`jobs/${one}`, one)]), none),
    page.next !== null && link(`jobs?offset=${page.next}`, "Next page"),
  ];
}

/** @param {string} name @param {URLSearchParams} query */
async function project(name, query) {
  const [status, { runs, next }] = await Promise.all([get(`artifacts/jobs/${name}`), get(`artifacts/jobs/${name}/runs?${query}`)]);
  /** @param {Json} job */
  const job = (job) => [
    link(`jobs/${name}?job=${job.name}`, job.name),
    [job.interval && code(job.interval), job.on.length > 0 && h("div", {}, "pushes to ", code(job.on.join(" "))), job.upstream.length > 0 && h("div", { class: "name" }, `after ${job.upstream.join(", ")}`)],
    job.paused ? badge("paused") : when(job.next),
    job.last_run && [link(`jobs/${name}/${job.last_run.id}`, when(job.last_run.scheduled_at)), " ", badge(job.last_run.state)],
    [job.failed > 0 && [badge(`${job.failed} failed`), " "], job.overdue > 0 && badge(`${job.overdue} overdue`), job.stale > 0 && [" ", link(`jobs/${name}?job=${job.name}&stale=true`, `${job.stale} stale`)]],
  ];
  /** @param {string} state */
  const filter = (state) => link(`jobs/${name}?${new URLSearchParams([...query].filter(([key]) => key === "job").concat([["state", state]]))}`, state.replace("_", " "));
  const isFiltered = query.size > 0;
  /** @param {Json} one */
  const row = (one) => [
    link(`jobs/${name}/${one.id}`, one.id), stateOf(one), when(one.started_at),
    one.started_at && one.ended_at && `${((Date.parse(one.ended_at) - Date.parse(one.started_at)) / 1000).toFixed(1)}\u00a0s`,
    [one.reason, staleness(one), pushed(one)].map((note) => note && h("div", { class: "name" }, note)),
  ];
  return [
    status.problem && card("bad", status.problem),
    status.missed_pushes_at && card("warn", "Pushes before ", when(status.missed_pushes_at), " may have started no run."),
    status.last?.problems.map((/** @type {Json} */ one) => card("warn", `The last push was refused: ${one.file ? `${one.file}:${one.line}: ` : ""}${one.reason}`)),
    table(["Job", "Starts", "Next", "Last run", "Problems"], status.jobs.map(job), empty("This project has no jobs.")),
    status.jobs.map((/** @type {Json} */ one) => one.undelivered?.map((/** @type {string} */ line) => card("warn", `${one.name}: ${line}`))),
    status.jobs.map((/** @type {Json} */ one) => one.sweep && sweep(name, one.name, one.sweep)),
    status.deployer && h("p", { class: "faint" }, `Pushes start jobs where ${status.deployer} may pull.`),
    h("h2", {}, query.has("after") ? "Older runs" : "Runs", query.has("job") && ` of ${query.get("job")}`, query.has("state") && `: ${query.get("state")?.replace("_", " ")}`),
    h("p", { class: "row faint" }, "Only:", ["waiting", "running", "failed", "upstream_failed"].map(filter), isFiltered && link(`jobs/${name}`, "Show all")),
    table(["Run", "State", "Started", "Took", "Note"], runs.map(row), empty(isFiltered ? "There is no such run." : "Nothing has been due yet.")),
    next && link(`jobs/${name}?${new URLSearchParams({ ...Object.fromEntries(query), after: next })}`, "Older runs"),
  ];
}

/** @param {string} name @param {string} job @param {Json} status */
const sweep = (name, job, { id, state, started_at: start, found, ended, unsuccessful, is_listed: isListed }) => h("p", {},
  link(`jobs/${name}?batch=${id}`, `The sweep of ${job}`), " from ", when(start), " ", badge(state),
  ` ${ended} of ${isListed ? "" : "at least "}${found} runs have ended, ${unsuccessful} without success.`);

/** @param {Json} run */
const stateOf = (run) => badge(run.is_skipped ? "skipped" : run.state);

/** @param {Json} run */
const staleness = (run) => run.stale_after && `stale since the replay of ${run.stale_after}`;

/** @param {Json} run */
const pushed = ({ push }) => push && `for ${push.repository}${push.tag ? `:${push.tag}` : `@${push.digest}`}`;

/** @param {Json} step */
function finished({ kind, name, outcome, runs, exit, error }) {
  const ended = exit && (exit.timed_out ? "timed out" : exit.oom_killed ? "out of memory" : Object.entries(exit.ended).flat().join(" "));
  return [`${kind} ${name}`, badge(outcome), runs, h("span", { class: "name" }, error ?? ended)];
}

/** @param {string} name @param {string} id @param {Output} output @param {boolean} mayDeploy @param {URLSearchParams} query */
async function run(name, id, output, mayDeploy, query) {
  const path = `artifacts/jobs/${name}/runs/${id}`;
  const one = await get(path);
  const results = [one, ...(one.earlier ?? [])];
  // The earlier result stands until a replay starts.
  const wanted = Number(query.get("earlier") ?? (one.state === "waiting" && one.attempts === 0));
  const number = results[wanted] ? wanted : 0;
  await output.renew(results[number], number);
  /** @param {Json} result @param {number} position */
  const choice = (result, position) => h("li", {},
    link(`jobs/${name}/${id}?earlier=${position}`, result.ended_at ? when(result.ended_at) : "now"), " ", stateOf(result), position === number && " (shown below)");
  const step = one.ended_at
    ? action("Replay", `Run ${one.id} again?`, () => post(`artifacts/jobs/${name}/replay`, { name: one.id }))
    : action("Cancel", `End ${one.id}?`, () => post(`${path}/cancel`));
  return [
    h("p", {}, stateOf(one), " in ", link(`jobs/${name}`, name), one.reason && `: ${one.reason}`, " ", mayDeploy && step),
    one.push && h("p", { class: "faint" }, code(pushed(one))),
    one.stale_after && card("warn", `This result is ${staleness(one)}.`),
    results.length > 1 && h("ul", { "aria-label": "Results" }, results.map(choice)),
    table(["Step", "Outcome", "Tries", "End"], (results[number].steps ?? []).map(finished)),
    output.show(`gossamer job logs ${one.id} --project ${name}${number ? ` --earlier ${number}` : ""}`),
  ];
}
