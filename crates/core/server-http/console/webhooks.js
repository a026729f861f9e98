// The list of webhooks, the page of one, and the form that changes it.

import { FIELDS } from "./advice.js";
import { get, put, remove } from "./api.js";
import { deliveries, deliveryStatus } from "./deliveries.js";
import { dialogButton } from "./dialog.js";
import { action, card, command, empty, failure, h, link, live, path, shownName, table } from "./dom.js";
import { definitions } from "./facts.js";
import { longNames } from "./formats.js";
import { below, choice, currentPage, input, suggestingSeveral, titled, typed, words } from "./forms.js";
import { ownedTeams, teamsOf } from "./roles.js";
import { repositoriesOfTeam } from "./suggestions.js";

/** @import { Step } from "./dialog.js" */
/** @import { View } from "./dom.js" */
/** @import { Session, WebhookResource } from "./types/openapi.d.ts" */

const SECRET_BYTES = 32;

/** What the form of a new one begins with. @type {WebhookResource} */
const NEW = { name: "", url: "", revision: "", derived: false };

/** As Standard Webhooks write it. */
const newSecret = () => `whsec_${btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(SECRET_BYTES))))}`;

/** The rest of a URL may be a secret. @param {string} url */
const origin = (url) => (URL.canParse(url) ? new URL(url).origin : url);

/** @param {WebhookResource} webhook */
const patterns = ({ repositories }) => repositories?.map(shownName).join(", ");

/** @param {WebhookResource} webhook @returns {string | undefined} */
const teamOf = ({ name }) => name.match(/^(.+)\//)?.[1];

/** @param {WebhookResource} webhook */
const coverage = (webhook) => path(patterns(webhook) ?? (teamOf(webhook) ? "the team's" : "all"));

/** @param {View} view */
export async function webhooks(view) {
  if (view.rest) return webhookPage(view);
  const { session } = view;
  const { webhooks: all = [] } = await get("webhooks");
  /** @param {WebhookResource} one */
  const row = async (one) => [
    link(`webhooks/${one.name}`, path(one.name)),
    h("span", { class: "name" }, origin(one.url)),
    coverage(one),
    await deliveryStatus(one.name).catch(failure),
    [editButton(session, one), " ", deleteButton(one)],
  ];
  const mayCreate = session.may_administer || ownedTeams(session).length > 0;
  const none = mayCreate
    ? "There is no webhook yet. One tells another system of every push and deletion."
    : "Only the owners of a team see its webhooks.";
  return [
    titled("h1", "Webhooks", mayCreate && dialogButton("New webhook", () => editor(session, NEW))),
    table(
      ["Webhook", "Receiver", "Repositories", "Deliveries", "Change"],
      await Promise.all(all.map(row)),
      empty(none),
    ),
  ];
}

/** @param {View} view */
async function webhookPage(view) {
  const { rest: name, session } = view;
  const [webhook, recent] = await Promise.all([get("webhooks/{name}", { name }), live(view, () => deliveries(name))]);
  const buttons = [editButton(session, webhook), deleteButton(webhook)];
  return [
    titled("h1", below(link("webhooks", "Webhooks"), name), buttons),
    card(
      "",
      definitions([
        ["Receiver", origin(webhook.url)],
        ["Repositories", coverage(webhook)],
        [FIELDS["secret-file"], webhook.unsigned ? "none" : "with a secret"],
        [FIELDS["upstream-allow"], webhook.allow?.join(", ")],
      ]),
    ),
    h("h2", {}, "Recent deliveries"),
    recent,
  ];
}

/** @param {Session} session @param {WebhookResource} webhook */
const editButton = (session, { name }) =>
  dialogButton("Edit", async () => editor(session, await get("webhooks/{name}", { name })));

/** @param {WebhookResource} webhook */
const deleteButton = ({ name }) =>
  action("Delete", `Delete the webhook ${name}, with the events that wait for it?`, async () => {
    await remove("webhooks/{name}", { name });
    history.replaceState(null, "", "#/webhooks");
  });

/** Whose events a new webhook can get. @param {Session} session */
async function owners(session) {
  const teams = session.may_administer ? (await teamsOf(session)).map(({ name }) => name) : ownedTeams(session);
  const ofTeams = teams.map((name) => [name, `the team ${name}`]);
  return session.may_administer ? [["", "the whole registry"], ...ofTeams] : ofTeams;
}

/** @param {Session} session @param {WebhookResource} stored @returns {Promise<Step>} */
async function editor(session, stored) {
  const owner = stored.name ? null : choice("Gets the events of", { name: "team" }, await owners(session));
  const team = () => owner?.querySelector("select")?.value || teamOf(stored);
  return {
    content: [
      owner && [input("Name", { name: "name", required: "" }), owner],
      input("URL", { name: "url", type: "url", value: stored.url, required: "" }),
      suggestingSeveral(
        "Only these repositories",
        { name: "repositories", value: patterns(stored), placeholder: "shop/**, npm/shop" },
        repositoriesOfTeam(session, team),
      ),
      choice(FIELDS["secret-file"], { name: "signing", value: stored.unsigned && "none" }, [
        ...(stored.name && !stored.unsigned ? [["kept", "With the present secret"]] : []),
        ["new", "With a new secret"],
        ["none", "None"],
      ]),
      session.may_administer &&
        input(
          FIELDS["upstream-allow"],
          { name: "allow", value: stored.allow?.join(", ") },
          "A receiver at a private address needs its network here, such as 10.0.0.0/8.",
        ),
    ],
    button: "Save",
    next: (values) => save(session, stored, values),
  };
}

/** @param {Session} session @param {WebhookResource} stored @param {URLSearchParams} values @returns {Promise<Step>} */
async function save(session, stored, values) {
  const url = typed(values, "url") ?? "";
  const signing = values.get("signing");
  const hasMoved = origin(url) !== origin(stored.url);
  // The core would take this, drop the secret, and let all events wait.
  if (signing === "kept" && hasMoved) throw new Error("Another receiver needs a new secret.");
  const secret = signing === "new" ? newSecret() : undefined;
  const name = stored.name || [values.get("team"), typed(values, "name")].filter(Boolean).join("/");
  const hasSamePatterns = typed(values, "repositories") === patterns(stored);
  const repositories = hasSamePatterns ? stored.repositories : await longNames(words(values, "repositories"));
  const keptNetworks = hasMoved ? [] : stored.allow;
  const allow = session.may_administer ? words(values, "allow") : keptNetworks;
  const wanted = { ...stored, name, url, secret, unsigned: signing === "none", repositories, allow };
  await put("webhooks/{name}", wanted, { name });
  if (!secret) return { page: currentPage() };
  return {
    content: [h("p", {}, "Give this secret to the receiver now: it cannot be shown again."), command(secret)],
    hasChanged: true,
  };
}
