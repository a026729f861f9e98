// How far the subscribers are behind, and what they have given up.

import { get, post } from "./api.js";
import { action, badge, card, code, empty, h, link, live, svg, table, when } from "./dom.js";

/** @import { Json, View } from "./dom.js" */

/** Five minutes. Cores keep no history of it; Prometheus does. */
const SAMPLES_MAX = 150;
const [WIDTH, HEIGHT] = [300, 44];

/** @param {number[]} samples */
function plot(samples) {
  const top = Math.max(1, ...samples);
  const shown = samples.length === 1 ? [...samples, ...samples] : samples;
  const points = shown.map((lag, index) => `${(index * (WIDTH - 60)) / (shown.length - 1)},${HEIGHT - 3 - (lag / top) * (HEIGHT - 6)}`);
  return svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, height: HEIGHT, role: "img", "aria-label": `at most ${Math.max(...samples)} events behind` },
    svg("line", { x1: 0, x2: WIDTH - 60, y1: 3, y2: 3 }), svg("polyline", { points: points.join(" ") }), svg("text", { x: WIDTH - 54, y: 13 }, top));
}

/** @param {View} view */
export async function events(view) {
  /** @type {Map<string, number[]>} */
  const lags = new Map();
  /** @param {Json} one */
  const subscriber = (one) => {
    const lag = one.inboxes.reduce((/** @type {number} */ sum, /** @type {Json} */ inbox) => sum + inbox.pending, one.lag ?? 0);
    const samples = [...(lags.get(one.subscriber) ?? []), lag].slice(-SAMPLES_MAX);
    lags.set(one.subscriber, samples);
    const isStuck = one.held.length > 0 || one.inboxes.some((/** @type {Json} */ inbox) => inbox.stuck.length > 0);
    const oldest = one.oldest_seconds === null ? null : `${Math.round(one.oldest_seconds)} s`;
    return [one.subscriber, badge(isStuck ? "stuck" : one.attached ? "delivering" : "offline"), lag, plot(samples), oldest, one.dead];
  };
  /** @param {Json} one */
  const obstacles = ({ subscriber, held, inboxes }) => [
    held.map((/** @type {Json} */ { repository, sequence, reason }) =>
      card("bad", `${subscriber} holds ${repository} at event ${sequence}: ${reason} `,
        action("Give it up", `Make event ${sequence} a dead letter?`, () => post("events/lanes/give-up", { subscriber, repository })))),
    inboxes.flatMap((/** @type {Json} */ inbox) => inbox.stuck).map((/** @type {Json} */ one) => card("bad", `${subscriber} is stuck at event ${one.sequence} of ${one.repository}: ${one.reason}`)),
  ];
  /** @param {Json} letter */
  const letter = ({ subscriber, sequence, repository, since, reason }) => [
    subscriber, sequence, link(`repositories/${repository}`, repository), when(since), reason,
    action("Redrive", `Deliver event ${sequence} to ${subscriber} again?`, () => post("events/dead/redrive", { subscriber, sequence })),
  ];
  const render = async () => {
    const [{ log, subscribers }, { letters, next }] = await Promise.all([get("events/lanes"), get("events/dead")]);
    return [
      h("p", { class: "faint" }, `The log ends at event ${log.head}.`),
      table(["Subscriber", "State", "Lag", "Lag while this page is open", "Oldest", "Dead"], subscribers.map(subscriber), empty("No plugin or sink takes events.")),
      subscribers.map(obstacles),
      h("h2", {}, "Dead letters"),
      table(["For", "Event", "Repository", "Since", "Reason", "Again"], letters.map(letter), empty("No event was given up.")),
      letters.length > 1 && action("Redrive all", "Deliver all dead letters again?", () => post("events/dead/redrive", { all: true })),
      next && h("p", {}, "There are more: ", code("gossamer events dead list")),
    ];
  };
  return [h("h1", {}, "Events"), await live(view, render)];
}
