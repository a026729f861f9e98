// Deployed projects, their runs, and the output of one.

import { get, post, repositories, send } from "./api.js";
import { action, badge, card, code, empty, h, link, live, table, when } from "./dom.js";

/** @import { Json, View } from "./dom.js" */

/** Of a run's output, in characters. */
const SHOWN_MAX = 200_000;

/** @param {View} view */
export async function jobs(view) {
  const [name, id] = view.rest.split("/").map(encodeURIComponent);
  if (id) return [h("h1", {}, id), await live(view, () => run(name, id))];
  if (name) return [h("h1", {}, `Jobs of ${name}`), await live(view, () => project(name, view.query))];
  const page = await repositories("artifacts/jobs/ /project", Number(view.query.get("offset") ?? 0));
  const names = page.repositories.flatMap((/** @type {string} */ one) => one.match(/^artifacts\/jobs\/([^/]+)\/project$/)?.[1] ?? []);
  const none = empty("No project is deployed. With the jobs plugin running, ", code("gossamer job deploy"), " deploys one.");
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
  const job = (job) => [link(`jobs/${name}?job=${job.name}`, job.name), code(job.interval), when(job.next), job.on.length > 0 && code(job.on.join(" ")), job.upstream.join(", ")];
  /** @param {Json} one */
  const row = (one) => [
    link(`jobs/${name}/${one.id}`, one.id), badge(one.state), when(one.started_at),
    one.started_at && one.ended_at && `${((Date.parse(one.ended_at) - Date.parse(one.started_at)) / 1000).toFixed(1)}\u00a0s`,
    one.reason ?? one.push?.repository,
  ];
  return [
    status.problem && card("bad", status.problem),
    status.missed_pushes_at && card("warn", "Pushes before ", when(status.missed_pushes_at), " may have started no run."),
    status.last?.problems.map((/** @type {Json} */ one) => card("warn", `The last push was refused: ${one.file ? `${one.file}:${one.line}: ` : ""}${one.reason}`)),
    table(["Job", "Interval", "Next", "Started by pushes to", "After"], status.jobs.map(job), empty("This project has no jobs.")),
    h("h2", {}, "Runs"),
    table(["Run", "State", "Started", "Took", "Note"], runs.map(row), empty("Nothing has been due yet.")),
    next && link(`jobs/${name}?${new URLSearchParams({ ...Object.fromEntries(query), after: next })}`, "Older runs"),
  ];
}

/** @param {string} name @param {string} id */
async function run(name, id) {
  const path = `artifacts/jobs/${name}/runs/${id}`;
  const one = await get(path);
  const output = await (await send(`${path}/log`)).text();
  const step = one.ended_at
    ? action("Replay", `Run ${one.id} again?`, () => post(`artifacts/jobs/${name}/replay`, { name: one.id }))
    : action("Cancel", `End ${one.id}?`, () => post(`${path}/cancel`));
  return [
    h("p", {}, badge(one.state), " in ", link(`jobs/${name}`, name), one.reason && `: ${one.reason}`, " ", step),
    output.length > SHOWN_MAX && h("p", { class: "faint" }, "This is the end. ", code(`gossamer job logs ${one.id}`), " prints all."),
    output ? card("", h("pre", {}, output.slice(-SHOWN_MAX))) : empty("It has printed nothing."),
  ];
}
