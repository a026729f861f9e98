// Deployed projects, their runs, and the output of one.

import { get, getJson, send } from "./api.js";
import { action, badge, card, code, empty, exactly, h, link, live, table, when } from "./dom.js";
import { formats } from "./formats.js";
import { Output } from "./output.js";

/** @import { View } from "./dom.js" */
/** @import { Exit, FinishedStep, Job, ProjectStatus, Run, Runs, Sweep } from "./types/jobs.d.ts" */
/** @import { Repositories, Session } from "./types/openapi.d.ts" */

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

/** Whether the page has anything to show to this user. After an error it may have, so the menu keeps it. @param {Session} session */
export async function hasProjects({ principal, may_list: mayList }) {
  if (!mayList) return false;
  if (!asked.has(principal)) {
    const asking = ask(principal);
    if (!seesProjects.has(principal))
      await Promise.race([asking, new Promise((resolve) => setTimeout(resolve, WAIT_MS))]);
  }
  return seesProjects.get(principal) ?? true;
}

/** @param {string} principal */
async function ask(principal) {
  asked.add(principal);
  setTimeout(() => asked.delete(principal), ASK_AGAIN_MS);
  const sees = async () =>
    (await formats()).some(({ plugin }) => plugin === "jobs") && (await projects(0)).repositories.length > 0;
  seesProjects.set(principal, await sees().catch(() => true));
}

/** A page of the repositories of projects. It is empty only if no later page has any.
 * @param {number} offset @returns {Promise<Repositories>} */
async function projects(offset) {
  const page = await get("browse", { search: PROJECTS, offset });
  return page.repositories.length > 0 || page.next === null ? page : projects(page.next);
}

/** @param {string} project As it is typed, and not encoded. */
async function mayDeployTo(project) {
  const found = await get("content/repository", { repository: `artifacts/jobs/${project}` }).catch(() => null);
  return found?.rights.includes("deploy") ?? false;
}

/** @param {View} view */
export async function jobs(view) {
  const [name, id] = view.rest.split("/").map(encodeURIComponent);
  if (id) {
    const output = new Output(`artifacts/jobs/${name}/runs/${id}`);
    const mayDeploy = await mayDeployTo(decodeURIComponent(name));
    return [h("h1", {}, id), await live(view, () => run(name, id, output, mayDeploy, view.query))];
  }
  if (name) return [h("h1", {}, `Jobs of ${name}`), await live(view, () => project(name, view.query))];
  const page = await projects(Number(view.query.get("offset") ?? 0));
  const names = page.repositories.flatMap((one) => one.match(/^artifacts\/jobs\/([^/]+)\/project$/)?.[1] ?? []);
  const none = empty(
    "No project that you may pull is deployed. With the jobs plugin running, ",
    code("gossamer job deploy"),
    " deploys one.",
  );
  return [
    h("h1", {}, "Jobs"),
    table(
      ["Project"],
      names.map((one) => [link(`jobs/${one}`, one)]),
      none,
    ),
    page.next !== null && link(`jobs?offset=${page.next}`, "Next page"),
  ];
}

/** @param {string} name @param {URLSearchParams} query */
async function project(name, query) {
  const [status, { runs, next }] = await Promise.all([
    /** @type {Promise<ProjectStatus>} */ (getJson(`artifacts/jobs/${name}`)),
    /** @type {Promise<Runs>} */ (getJson(`artifacts/jobs/${name}/runs?${query}`)),
  ]);
  /** @param {Job} job */
  const job = (job) => [
    link(`jobs/${name}?job=${job.name}`, job.name),
    [
      job.interval && code(job.interval),
      job.on.length > 0 && h("div", {}, "pushes to ", code(job.on.join(" "))),
      job.upstream.length > 0 && h("div", { class: "name" }, `after ${job.upstream.join(", ")}`),
    ],
    job.paused ? badge("paused") : exactly(job.next),
    job.last_run && [
      link(`jobs/${name}/${job.last_run.id}`, exactly(job.last_run.scheduled_at)),
      " ",
      stateOf(job.last_run),
    ],
    [
      job.failed > 0 && [badge(`${job.failed} failed`), " "],
      job.overdue > 0 && badge(`${job.overdue} overdue`),
      (job.stale ?? 0) > 0 && [" ", link(`jobs/${name}?job=${job.name}&stale=true`, `${job.stale} stale`)],
    ],
  ];
  /** @param {string} state */
  const filter = (state) =>
    link(
      `jobs/${name}?${new URLSearchParams([...query].filter(([key]) => key === "job").concat([["state", state]]))}`,
      state.replace("_", " "),
    );
  const isFiltered = query.size > 0;
  /** @param {Run} one */
  const row = (one) => [
    link(`jobs/${name}/${one.id}`, one.id),
    stateOf(one),
    when(one.started_at),
    one.started_at &&
      one.ended_at &&
      `${((Date.parse(one.ended_at) - Date.parse(one.started_at)) / 1000).toFixed(1)}\u00a0s`,
    [one.reason, staleness(one), pushed(one)].map((note) => note && h("div", { class: "name" }, note)),
  ];
  return [
    status.problem && card("bad", status.problem),
    status.missed_pushes_at &&
      card("warn", "Pushes before ", exactly(status.missed_pushes_at), " may have started no run."),
    status.last?.problems.map((one) =>
      card("warn", `The last push was refused: ${one.file ? `${one.file}:${one.line}: ` : ""}${one.reason}`),
    ),
    table(["Job", "Starts", "Next", "Last run", "Problems"], status.jobs.map(job), empty("This project has no jobs.")),
    status.jobs.map((one) => one.undelivered?.map((line) => card("warn", `${one.name}: ${line}`))),
    status.jobs.map((one) => one.sweep && sweep(name, one.name, one.sweep)),
    status.deployer && h("p", { class: "faint" }, `Pushes start jobs where ${status.deployer} may pull.`),
    h(
      "h2",
      {},
      query.has("after") ? "Older runs" : "Runs",
      query.has("job") && ` of ${query.get("job")}`,
      query.has("state") && `: ${query.get("state")?.replace("_", " ")}`,
    ),
    h(
      "p",
      { class: "row faint" },
      "Only:",
      ["waiting", "running", "failed", "upstream_failed"].map(filter),
      isFiltered && link(`jobs/${name}`, "Show all"),
    ),
    table(
      ["Run", "State", "Started", "Took", "Note"],
      runs.map(row),
      empty(isFiltered ? "There is no such run." : "Nothing has been due yet."),
    ),
    next && link(`jobs/${name}?${new URLSearchParams({ ...Object.fromEntries(query), after: next })}`, "Older runs"),
  ];
}

/** @param {string} name @param {string} job @param {Sweep} status */
const sweep = (name, job, { id, state, started_at: start, found, ended, unsuccessful, is_listed: isListed }) =>
  h(
    "p",
    {},
    link(`jobs/${name}?batch=${id}`, `The sweep of ${job}`),
    " began ",
    when(start),
    " ",
    badge(state),
    ` ${ended} of ${isListed ? "" : "at least "}${found} runs have ended, ${unsuccessful} without success.`,
  );

/** @param {Run} run */
const stateOf = (run) => badge(run.is_skipped ? "skipped" : run.state);

/** @param {Run} run */
const staleness = (run) => run.stale_after && `stale since the replay of ${run.stale_after}`;

/** @param {Run} run */
const pushed = ({ push }) => push && `for ${push.repository}${push.tag ? `:${push.tag}` : `@${push.digest}`}`;

/** @param {Exit} exit */
function ending({ ended, timed_out: isTimedOut, oom_killed: isOutOfMemory }) {
  if (isTimedOut) return "timed out";
  if (isOutOfMemory) return "out of memory";
  if (ended === "unseen") return "nobody saw it end";
  return "code" in ended ? `code ${ended.code}` : `signal ${ended.signal}`;
}

/** @param {FinishedStep} step */
const finished = ({ kind, name, outcome, runs, exit, error }) => [
  `${kind} ${name}`,
  badge(outcome),
  runs,
  h("span", { class: "name" }, error ?? (exit && ending(exit))),
];

/** The plugin replays neither a run of a sweep whose artifact is gone, nor a slot of an earlier schedule. @param {Run} run */
const isReplayable = (run) => (run.is_skipped ? !run.is_swept : !run.scheduling?.is_withdrawn);

/** The button that cancels a run, or replays one that has ended. @param {string} project @param {Run} run */
function nextStep(project, run) {
  const base = `artifacts/jobs/${project}`;
  const cancel = () => send(`${base}/runs/${encodeURIComponent(run.id)}/cancel`, { method: "POST", body: {} });
  const replay = () => send(`${base}/replay`, { method: "POST", body: { name: run.id } });
  if (!run.ended_at) return action("Cancel", `End ${run.id}?`, cancel);
  return isReplayable(run) && action("Replay", `Run ${run.id} again?`, replay);
}

/** @param {string} name @param {string} id @param {Output} output @param {boolean} mayDeploy @param {URLSearchParams} query */
async function run(name, id, output, mayDeploy, query) {
  const one = /** @type {Run} */ (await getJson(`artifacts/jobs/${name}/runs/${id}`));
  const results = [one, ...(one.earlier ?? [])];
  // The earlier result stands until a replay starts.
  const wanted = Number(query.get("earlier") ?? (one.state === "waiting" && one.attempts === 0));
  const number = results[wanted] ? wanted : 0;
  await output.renew(results[number], number);
  /** @param {Run} result @param {number} position */
  const choice = (result, position) =>
    h(
      "li",
      {},
      link(`jobs/${name}/${id}?earlier=${position}`, result.ended_at ? exactly(result.ended_at) : "now"),
      " ",
      stateOf(result),
      position === number && " (shown below)",
    );
  return [
    h(
      "p",
      {},
      stateOf(one),
      " in ",
      link(`jobs/${name}`, name),
      one.reason && `: ${one.reason}`,
      " ",
      mayDeploy && nextStep(name, one),
    ),
    one.push && h("p", { class: "faint" }, code(pushed(one))),
    one.stale_after && card("warn", `This result is ${staleness(one)}.`),
    results.length > 1 && h("ul", { "aria-label": "Results" }, results.map(choice)),
    table(["Step", "Outcome", "Tries", "End"], (results[number].steps ?? []).map(finished)),
    output.show(`gossamer job logs ${one.id} --project ${name}${number ? ` --earlier ${number}` : ""}`),
  ];
}
