// How far the subscribers are behind, what they have given up, and the newest events.

import { get, post } from "./api.js";
import { action, badge, card, code, empty, h, link, live, omitted, short, svg, table, when } from "./dom.js";
import { eventPage, what } from "./event.js";
import { subscriptions } from "./subscriptions.js";

/** @import { Content, Json, View } from "./dom.js" */

/** Five minutes. Cores keep no history of it; Prometheus does. */
const SAMPLES_MAX = 150;
const [WIDTH, HEIGHT] = [300, 44];

/** Below the bounds of the core's own lists, so that a list that the core has cut is never taken for whole. */
const CARDS_MAX = 10;

const NEWEST_MAX = 20;

/** The events that a subscriber has not received, and those that its instances have not handled. @param {Json} subscriber @returns {number} */
export const backlog = ({ inboxes, lag }) => inboxes.reduce((/** @type {number} */ sum, /** @type {Json} */ inbox) => sum + inbox.pending, lag ?? 0);

/** @param {Json} subscriber */
export const isStuck = ({ held, inboxes }) => held.length > 0 || inboxes.some((/** @type {Json} */ inbox) => inbox.stuck.length > 0);

/** @param {Json[]} problems @param {(problem: Json) => Content} describe */
const cards = (problems, describe) => [
  problems.slice(0, CARDS_MAX).map((problem) => card("bad", describe(problem))),
  problems.length > CARDS_MAX && omitted(`There are at least ${problems.length - CARDS_MAX} more of these: see `, code("gossamer events lanes"), "."),
];

/** The core puts commands between backticks. An older core has only the command of the replay. @param {Json} unhandled */
const advice = (unhandled) => String(unhandled.advice ?? `\`${unhandled.replay}\``).split("`").map((part, index) => (index % 2 === 1 ? code(part) : part));

/** @param {number[]} samples */
function plot(samples) {
  const top = Math.max(1, ...samples);
  const shown = samples.length === 1 ? [...samples, ...samples] : samples;
  const points = shown.map((lag, index) => `${(index * (WIDTH - 60)) / (shown.length - 1)},${HEIGHT - 3 - (lag / top) * (HEIGHT - 6)}`);
  return svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, height: HEIGHT, role: "img", "aria-label": `at most ${Math.max(...samples)} events behind` },
    svg("line", { x1: 0, x2: WIDTH - 60, y1: 3, y2: 3 }), svg("polyline", { points: points.join(" ") }), svg("text", { x: WIDTH - 54, y: 13 }, top));
}

/** @param {boolean} hasDerived */
async function newest(hasDerived) {
  const { events: listed } = await get(`events?order=newest&limit=${NEWEST_MAX}&derived=${hasDerived}`);
  /** @param {Json} one */
  const row = (one) => [one.sequence, when(one.time), one.damage ? badge("damaged") : one.action, link(`events/${one.sequence}`, what(one) || "cannot be read")];
  return [
    h("h2", {}, "Newest events"),
    table(["Event", "Time", "Action", "What"], listed.map(row), empty("There is no recent event.")),
    h("p", {}, hasDerived ? link("events", "Leave out derived events") : link("events?derived", "Show derived events too"), ", such as indexes."),
  ];
}

/** @param {View} view */
export async function events(view) {
  if (view.rest) return eventPage(view);
  /** @type {Map<string, number[]>} */
  const lags = new Map();
  /** @param {Json} one */
  const subscriber = (one) => {
    const lag = backlog(one);
    const samples = [...(lags.get(one.subscriber) ?? []), lag].slice(-SAMPLES_MAX);
    lags.set(one.subscriber, samples);
    const oldest = one.oldest_seconds === null ? null : `${Math.round(one.oldest_seconds)} s`;
    return [one.subscriber, badge(isStuck(one) ? "stuck" : one.attached ? "delivering" : "offline"), lag, plot(samples), oldest, one.dead];
  };
  /** @param {Json} one */
  const obstacles = ({ subscriber, held, inboxes }) => [
    cards(held, ({ repository, sequence, reason }) => [
      `${subscriber} holds ${repository} at event ${sequence}: ${reason} `,
      action("Give it up", `Make event ${sequence} a dead letter?`, () => post("events/lanes/give-up", { subscriber, repository })),
    ]),
    cards(inboxes.flatMap((/** @type {Json} */ inbox) => inbox.stuck), (one) => `${subscriber} is stuck at event ${one.sequence} of ${one.repository}: ${one.reason}`),
  ];
  /** @param {Json} letter */
  const letter = ({ subscriber, sequence, repository, since, reason }) => [
    subscriber, link(`events/${sequence}`, sequence), link(`repositories/${repository}`, repository), when(since), reason,
    action("Redrive", `Deliver event ${sequence} to ${subscriber} again?`, () => post("events/dead/redrive", { subscriber, sequence })),
  ];
  const after = view.query.get("after");
  const page = after ? `?${new URLSearchParams({ after })}` : "";
  const render = async () => {
    const [lanes, { letters, next }, recent] = await Promise.all([get("events/lanes"), get(`events/dead${page}`), newest(view.query.has("derived"))]);
    const { log, subscribers, gaps, damaged, unhandled } = lanes;
    return [
      h("p", { class: "faint" }, `The log ends at event ${log.head}.`),
      table(["Subscriber", "State", "Lag", "Lag over up to 5 minutes", "Oldest", "Dead"], subscribers.map(subscriber), empty("No plugin or sink takes events.")),
      subscribers.map(obstacles),
      cards(gaps, (gap) => [`${gap.subscriber} has missed ${gap.events} events between ${gap.first} and ${gap.last}, which were dropped on `, when(gap.at), "."]),
      cards(damaged, (one) => `Event ${one.sequence} is damaged: ${one.reason}`),
      cards(unhandled, (one) => ["The instance ", short(one.node), ` of ${one.subscriber} is gone, and may not have handled its events. `, advice(one)]),
      subscriptions(subscribers),
      h("h2", {}, "Dead letters"),
      table(["For", "Event", "Repository", "Since", "Reason", "Again"], letters.map(letter), empty(after ? "There are no more." : "No event was given up.")),
      letters.length > 1 && action("Redrive all", "Deliver all dead letters again?", () => post("events/dead/redrive", { all: true })),
      h("p", { class: "row" }, after && link("events", "First page"), next && link(`events?${new URLSearchParams({ after: next })}`, "More dead letters")),
      recent,
    ];
  };
  return [h("h1", {}, "Events"), await live(view, render)];
}
