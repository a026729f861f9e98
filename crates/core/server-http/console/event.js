// One event: what it is about, and who has handled it.

import { get } from "./api.js";
import { badge, card, code, empty, exactly, h, link, live, table } from "./dom.js";
import { definitions, folded } from "./facts.js";

/** @import { View } from "./dom.js" */
/** @import { Delivery, Event as LoggedEvent } from "./types/openapi.d.ts" */

/** Formats tag a file with the MD5 or the SHA-256 of its name. */
const HASH = /^(?:[0-9a-f]{32}){1,2}$/i;

/** Such as `npm/shop left 1.2.0 by user/dev`. The command line has the same rules. @param {LoggedEvent} event */
export function what({
  repository,
  repository_name: name,
  tag,
  kind,
  package: packageName,
  version,
  file,
  user,
  origin,
}) {
  const place = name ?? repository;
  const hasHashedTag = file && HASH.test(tag ?? "");
  const author = user ?? (origin?.plugin && `plugin/${origin.plugin}`);
  const words = [
    tag && !hasHashedTag ? `${place}:${tag}` : place,
    ...(packageName && kind === "attached" ? [file, "for"] : []),
    ...(packageName ? [packageName, version] : [file]),
    author && `by ${author}`,
    kind && kind !== "published" && `(${kind})`,
  ];
  return words.filter(Boolean).join(" ");
}

/** @param {Delivery} delivery */
function delivery({ subscriber, state, handled, attempts, reason }) {
  const handling = handled === true ? "handled" : handled === false ? "not handled" : "not confirmed";
  return [subscriber, badge(state), badge(handling), attempts, reason];
}

/** @param {View} view */
export async function eventPage(view) {
  if (!/^\d+$/.test(view.rest)) return [h("h1", {}, "Not found"), empty("An event is named by its number.")];
  const read = () => get("events/{sequence}", { sequence: view.rest });
  const { event, manifest } = await read();
  const deliveries = async () => {
    const { subscribers } = await read();
    return table(
      ["For", "Delivery", "Handling", "Attempts", "Reason"],
      subscribers.map(delivery),
      empty("No plugin or sink gets this event."),
    );
  };
  return [
    h("h1", {}, `Event ${event.sequence}`),
    event.damage && card("bad", `This event is damaged: ${event.damage}`),
    definitions([
      ["What", what(event)],
      ["Action", event.action],
      ["Time", exactly(event.time)],
      ["File", event.file],
      ["Made by", event.origin?.plugin && `plugin/${event.origin.plugin}`],
      ["Stored in", event.repository && link(`repositories/${event.repository}`, event.repository)],
      ["Tag", event.tag && code(event.tag)],
      ["Digest", event.digest && code(event.digest)],
      ["Media type", event.media_type && code(event.media_type)],
    ]),
    h("h2", {}, "Who has handled it"),
    await live(view, deliveries),
    manifest !== null && folded("Manifest", () => h("pre", {}, JSON.stringify(manifest, null, 2))),
  ];
}
