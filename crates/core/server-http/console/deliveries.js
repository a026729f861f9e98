// How the deliveries of a webhook fare, and sending one again.

import { inWords } from "./advice.js";
import { get, post } from "./api.js";
import { action, badge, empty, h, omitted, path, table, warning, when } from "./dom.js";
import { counted } from "./listing.js";

/** @import { Content } from "./dom.js" */
/** @import { WebhookDelivery } from "./types/openapi.d.ts" */

/** @type {Record<string, string>} */
const ACTIONS = {
  "manifest-put": "pushed",
  "manifest-delete": "deleted",
  "tag-put": "tagged",
  "tag-delete": "tag deleted",
  "repository-delete": "repository deleted",
};

/** For the list of webhooks. @param {string} name @returns {Promise<Content>} */
export async function deliveryStatus(name) {
  const status = await get("webhook-status/{name}", { name });
  const quiet = status.is_incomplete ? "Unknown: a core does not answer" : "Nothing waits";
  return [
    status.failure ? [badge("failed"), " ", h("span", { class: "lines" }, inWords(status.failure))] : quiet,
    status.dead > 0 &&
      h("div", { class: "lines" }, `${counted(status.dead, "event")} given up: ${inWords(status.dead_reason ?? "")}`),
  ];
}

/** @param {string} name @returns {Promise<Content>} */
export async function deliveries(name) {
  const [recent, { failure }] = await Promise.all([
    get("webhook-deliveries/{name}", { name }),
    get("webhook-status/{name}", { name }),
  ]);
  /** @param {WebhookDelivery} one */
  const row = (one) => [
    when(one.time_ms / 1000),
    [
      path(one.repository),
      " ",
      h("span", { class: "lines" }, one.subject),
      h(
        "div",
        { class: "faint" },
        [ACTIONS[one.action] ?? one.action, `event ${one.sequence}`].filter(Boolean).join(", "),
      ),
    ],
    badge(one.outcome),
    one.status,
    // With a status, the text is the receiver's own.
    one.answer && h("span", { class: "lines" }, one.status ? one.answer : inWords(one.answer)),
    one.outcome === "failed" ? h("span", { class: "faint" }, "Is tried again") : repeatButton(name, one),
  ];
  return [
    table(
      ["Time", "What", "Outcome", "Status", "Answer", "Repeat"],
      recent.deliveries.map(row),
      empty("Nothing was sent since the core has started."),
    ),
    failure && warning(`Events wait: ${failure}`),
    recent.is_incomplete && omitted("A core does not answer, so some deliveries may be missing."),
  ];
}

/** @param {string} name @param {WebhookDelivery} delivery */
function repeatButton(name, { sequence }) {
  const question = `Send the event ${sequence} again? The receiver will take it as a new one.`;
  return action("Send again", question, () => post("webhook-deliveries/{name}", { sequence }, { name }));
}
