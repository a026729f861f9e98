// How far the subscribers are behind, what they have given up, and the newest events.

import { get, post } from "./api.js";
import {
  action,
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
  short,
  svg,
  table,
  when,
} from "./dom.js";
import { eventPage, what } from "./event.js";
import { subscriptions } from "./subscriptions.js";

/** @import { Content, View } from "./dom.js" */
/** @import { Event as LoggedEvent, Events, Letter, Subscriber, Unhandled } from "./types/openapi.d.ts" */

/** Five minutes. Cores keep no history of it; Prometheus does. */
const SAMPLES_MAX = 150;
const [WIDTH, HEIGHT] = [300, 44];

/** Below the bounds of the core's own lists, so that a list that the core has cut is never taken for whole. */
const CARDS_MAX = 10;

const NEWEST_MAX = 20;

/** The events that a subscriber has not received, and those that its instances have not handled. @param {Subscriber} subscriber @returns {number} */
export const backlog = ({ inboxes, lag }) => inboxes.reduce((sum, inbox) => sum + inbox.pending, lag ?? 0);

/** @param {Subscriber} subscriber */
export const isStuck = ({ held, inboxes }) => held.length > 0 || inboxes.some((inbox) => inbox.stuck.length > 0);

/** @template Problem @param {Problem[]} problems @param {(problem: Problem) => Content} describe */
const cards = (problems, describe) => [
  problems.slice(0, CARDS_MAX).map((problem) => card("bad", describe(problem))),
  problems.length > CARDS_MAX &&
    omitted(
      `There are at least ${problems.length - CARDS_MAX} more of these: see `,
      code("gossamer events lanes"),
      ".",
    ),
];

/** The core puts commands between backticks. @param {Unhandled} unhandled */
const advice = (unhandled) => unhandled.advice.split("`").map((part, index) => (index % 2 === 1 ? code(part) : part));

/** Seconds matter only while there are few. @param {number} seconds */
const age = (seconds) => (seconds < 60 ? `${Math.round(seconds)}\u00a0s ago` : when(Date.now() / 1000 - seconds));

/** @param {number[]} samples */
function plot(samples) {
  const top = Math.max(1, ...samples);
  const shown = samples.length === 1 ? [...samples, ...samples] : samples;
  const points = shown.map(
    (lag, index) => `${(index * (WIDTH - 60)) / (shown.length - 1)},${HEIGHT - 3 - (lag / top) * (HEIGHT - 6)}`,
  );
  return svg(
    "svg",
    {
      viewBox: `0 0 ${WIDTH} ${HEIGHT}`,
      height: HEIGHT,
      role: "img",
      "aria-label": `at most ${Math.max(...samples)} events behind`,
    },
    svg("line", { x1: 0, x2: WIDTH - 60, y1: 3, y2: 3 }),
    svg("polyline", { points: points.join(" ") }),
    svg("text", { x: WIDTH - 54, y: 13 }, top),
  );
}

/** The place of this page with one parameter changed, or removed. @param {URLSearchParams} query @param {string} key @param {string | null} value */
function changed(query, key, value) {
  const fresh = new URLSearchParams(query);
  fresh.delete("before");
  if (value === null) fresh.delete(key);
  else fresh.set(key, value);
  return `events?${fresh}`;
}

/** The core may read many events for one page of them, so it is asked again only when the log has changed. @param {URLSearchParams} query */
function newestReader(query) {
  const before = query.get("before");
  const wanted = {
    order: "newest",
    limit: NEWEST_MAX,
    derived: query.has("derived"),
    name: query.get("name") || null,
    after: before ? Number(before) : null,
  };
  /** @type {{ head: number, page: Events } | undefined} */
  let known;
  return async (/** @type {number} */ head) => {
    if (!known || known.head !== head) known = { head, page: await get("events", wanted) };
    return known.page;
  };
}

/** A page can be empty although older events follow, because the core bounds its search. @param {Events} page @param {URLSearchParams} query */
function newestTable({ events: listed, next }, query) {
  /** @param {LoggedEvent} one */
  const row = (one) => [
    one.sequence,
    exactly(one.time),
    one.damage ? badge("damaged") : one.action,
    link(`events/${one.sequence}`, what(one) || "cannot be read"),
  ];
  return [
    table(
      ["Event", "Time", "Action", "What"],
      listed.map(row),
      empty(next ? `There is no such event back to event ${next}.` : "There is no such event."),
    ),
    h(
      "p",
      { class: "row" },
      query.has("before") && link(changed(query, "before", null), "Back to the newest"),
      next !== null && link(changed(query, "before", String(next)), "Older events"),
    ),
  ];
}

/** @param {URLSearchParams} query @param {Content} listing */
function newest(query, listing) {
  /** @param {URLSearchParams} values */
  const narrow = (values) => (location.hash = `#/${changed(query, "name", values.get("name"))}`);
  const derived = query.has("derived")
    ? link(changed(query, "derived", null), "Leave out derived events")
    : link(changed(query, "derived", ""), "Show derived events too");
  return [
    h("h2", {}, "Newest events"),
    form(
      {},
      narrow,
      field("Repository", { name: "name", value: query.get("name"), placeholder: "npm/shop" }),
      h("button", {}, "Filter"),
    ),
    listing,
    h("p", {}, derived, ", such as indexes."),
  ];
}

/** @param {View} view */
export async function events(view) {
  if (view.rest) return eventPage(view);
  /** @type {Map<string, number[]>} */
  const lags = new Map();
  /** @param {Subscriber} one */
  const subscriber = (one) => {
    const lag = backlog(one);
    const samples = [...(lags.get(one.subscriber) ?? []), lag].slice(-SAMPLES_MAX);
    lags.set(one.subscriber, samples);
    return [
      one.subscriber,
      badge(isStuck(one) ? "stuck" : one.attached ? "delivering" : "offline"),
      lag,
      plot(samples),
      one.oldest_seconds !== null && age(one.oldest_seconds),
      one.dead,
    ];
  };
  /** @param {Subscriber} one */
  const obstacles = ({ subscriber, held, inboxes }) => [
    cards(held, ({ repository, sequence, reason }) => [
      `${subscriber} holds ${repository} at event ${sequence}: ${reason} `,
      action("Give it up", `Make event ${sequence} a dead letter?`, () =>
        post("events/lanes/give-up", { subscriber, repository }),
      ),
    ]),
    cards(
      inboxes.flatMap((inbox) => inbox.stuck),
      (one) => `${subscriber} is stuck at event ${one.sequence} of ${one.repository}: ${one.reason}`,
    ),
  ];
  /** @param {Letter} letter */
  const letter = ({ subscriber, sequence, repository, since, reason }) => [
    subscriber,
    link(`events/${sequence}`, sequence),
    link(`repositories/${repository}`, repository),
    when(since),
    reason,
    action("Redrive", `Deliver event ${sequence} to ${subscriber} again?`, () =>
      post("events/dead/redrive", { subscriber, sequence }),
    ),
  ];
  const after = view.query.get("after") || null;
  const readNewest = newestReader(view.query);
  const render = async () => {
    const [lanes, { letters, next }] = await Promise.all([get("events/lanes"), get("events/dead", { after })]);
    const { log, subscribers, gaps, damaged, unhandled } = lanes;
    // A mistyped name must not take away the form in which it can be corrected.
    const recent = await readNewest(log.head).then((found) => newestTable(found, view.query), failure);
    return [
      h("p", { class: "faint" }, `The log ends at event ${log.head}.`),
      table(
        ["Subscriber", "State", "Lag", "Lag over up to 5 minutes", "Oldest", "Dead"],
        subscribers.map(subscriber),
        empty("No plugin or sink takes events."),
      ),
      subscribers.map(obstacles),
      cards(gaps, (gap) => [
        `${gap.subscriber} has missed ${gap.events} events between ${gap.first} and ${gap.last}, which were dropped `,
        when(gap.at),
        ".",
      ]),
      cards(damaged, (one) => `Event ${one.sequence} is damaged: ${one.reason}`),
      cards(unhandled, (one) => [
        "The instance ",
        short(one.node),
        ` of ${one.subscriber} is gone, and may not have handled its events. `,
        advice(one),
      ]),
      subscriptions(subscribers),
      h("h2", {}, "Dead letters"),
      table(
        ["For", "Event", "Repository", "Since", "Reason", "Again"],
        letters.map(letter),
        empty(after ? "There are no more." : "No event was given up."),
      ),
      letters.length > 1 &&
        action("Redrive all", "Deliver all dead letters again?", () => post("events/dead/redrive", { all: true })),
      h(
        "p",
        { class: "row" },
        after && link("events", "First page"),
        next && link(`events?${new URLSearchParams({ after: next })}`, "More dead letters"),
      ),
      newest(view.query, recent),
    ];
  };
  return [h("h1", {}, "Events"), await live(view, render)];
}
