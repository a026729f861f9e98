// What plugins claim and subscribe to.

import { code, h, table } from "./dom.js";

/** @import { Subscriber, Subscription } from "./types/openapi.d.ts" */

/** @param {string[]} patterns @param {string} ifEmpty */
const list = (patterns, ifEmpty) =>
  patterns.length === 0 ? ifEmpty : patterns.map((pattern, index) => [index > 0 && ", ", code(pattern)]);

/** In a limit, an empty list allows nothing. @param {string[] | null} patterns @param {string} noun */
const allowed = (patterns, noun) => (patterns ? list(patterns, `no ${noun}`) : `every ${noun}`);

/** A subscription with the operator's limit. @param {Subscription} subscription */
export const subscribed = ({ media_types: mediaTypes, repositories, derived, limit }) => [
  h(
    "div",
    {},
    list(mediaTypes, "every media type"),
    " in ",
    list(repositories, "every repository"),
    !derived && ", without derived events",
  ),
  (limit.media_types || limit.repositories) &&
    h(
      "div",
      { class: "faint" },
      "The operator allows ",
      allowed(limit.media_types, "media type"),
      " in ",
      allowed(limit.repositories, "repository"),
      ".",
    ),
];

/** The plugins among the subscribers. What a sink gets is in its settings. @param {Subscriber[]} subscribers */
export function subscriptions(subscribers) {
  /** @param {Subscriber} one */
  const row = ({ subscriber, claims, claimed_repositories: places, subscription }) => [
    subscriber,
    [list(claims, ""), claims.length > 0 && places.length > 0 && [" in ", list(places, "")]],
    subscription && subscribed(subscription),
  ];
  const plugins = subscribers.filter((one) => one.claims.length > 0 || one.subscription);
  return (
    plugins.length > 0 && [h("h2", {}, "Who gets what"), table(["Plugin", "Claims", "Subscribes to"], plugins.map(row))]
  );
}
