// What teams and repositories store, now and over the last year.

import { get } from "./api.js";
import { code, day, empty, h, later, link, omitted, path, shownName, size, svg, table } from "./dom.js";
import { folded } from "./facts.js";
import { counted, placeOf } from "./listing.js";

/** @import { View } from "./dom.js" */
/** @import { RepositoryUsage, TeamUsage, Usage, UsageSample } from "./types/openapi.d.ts" */

const SHOWN_MAX = 50;

/** @template {{ bytes: number }} T @param {T[]} all */
const largest = (all) => all.toSorted((one, other) => other.bytes - one.bytes);

/** @param {Usage} usage */
export function repositoryUsage({ repositories }) {
  /** @param {RepositoryUsage} one */
  const row = (one) => [
    link(placeOf(one.repository), path(shownName(one.repository))),
    size(one.bytes),
    one.downloads.toLocaleString(),
  ];
  return [
    table(
      ["Repository", "Stored", "Downloads"],
      largest(repositories).slice(0, SHOWN_MAX).map(row),
      empty("Nothing is stored yet."),
    ),
    repositories.length > SHOWN_MAX &&
      omitted(
        "These are the largest. ",
        code("gossamer usage"),
        ` also lists the ${counted(repositories.length - SHOWN_MAX, "other")}.`,
      ),
  ];
}

/** The drawing stretches, so its labels are outside it. @param {UsageSample[]} samples The oldest first. */
function chart(samples) {
  const [first, last] = [samples[0], samples[samples.length - 1]];
  const top = Math.max(1, ...samples.map(({ bytes }) => bytes));
  const points = samples
    .map(
      ({ time, bytes }) =>
        `${(100 * (time - first.time)) / (last.time - first.time || 1)},${100 - (100 * bytes) / top}`,
    )
    .join(" ");
  return h(
    "figure",
    { class: "card chart" },
    h(
      "figcaption",
      {},
      h("strong", {}, `${size(last.bytes)} stored`),
      h("span", { class: "faint" }, " Measured once a day."),
    ),
    h("div", { class: "scale faint" }, h("span", {}, size(top)), h("span", {}, "0")),
    svg(
      "svg",
      {
        viewBox: "0 0 100 100",
        preserveAspectRatio: "none",
        role: "img",
        "aria-label": `From ${size(first.bytes)} to ${size(last.bytes)}`,
      },
      svg("polygon", { points: `0,100 ${points} 100,100` }),
      svg("polyline", { points }),
    ),
    h("div", { class: "period faint" }, day(first.time), h("span", {}, "now")),
    folded("As a table", () =>
      table(
        ["Day", "Stored"],
        samples.toReversed().map(({ time, bytes }) => [day(time), size(bytes)]),
      ),
    ),
  );
}

/** @param {TeamUsage} team */
const teamRow = ({ name, bytes, quota_bytes: quota, downloads }) => [
  link(`usage?${new URLSearchParams({ team: name })}`, name),
  size(bytes),
  quota === null
    ? "none"
    : [h("meter", { value: bytes, max: quota, high: 0.9 * quota, "aria-label": "Used share" }), ` ${size(quota)}`],
  downloads.toLocaleString(),
];

/** @param {string | null} team */
async function report(team) {
  const [now, { samples }] = await Promise.all([get("usage", { team }), get("usage/history", { team })]);
  const bytes = now.repositories.reduce((sum, one) => sum + one.bytes, 0);
  return [
    chart([...samples, { time: Math.max(Date.now() / 1000, (samples.at(-1)?.time ?? 0) + 1), bytes }]),
    now.free_bytes !== null && omitted(`${size(now.free_bytes)} are free on the core's disk.`),
    now.teams.length > 0 && [
      h("h2", {}, "Teams"),
      table(["Team", "Stored", "Quota", "Downloads"], largest(now.teams).map(teamRow)),
    ],
    h("h2", {}, "Repositories"),
    repositoryUsage(now),
  ];
}

/** @param {View} view */
export async function usage({ query }) {
  const team = query.get("team") || null;
  return [h("h1", {}, team ? `Usage of ${team}` : "Usage"), later(report(team))];
}
