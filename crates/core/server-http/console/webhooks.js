// Webhooks, and how their deliveries fare.

import { get, put, remove } from "./api.js";
import { dialogButton } from "./dialog.js";
import { action, badge, command, empty, h, later, path, shownName, table } from "./dom.js";
import { longNames } from "./formats.js";
import { choice, currentPage, fileBadge, input, isOfFile, resourcePath, titled, typed, words } from "./forms.js";
import { counted } from "./listing.js";
import { mayManage, teamsOf } from "./roles.js";

/** @import { Content, Json, View } from "./dom.js" */

const SECRET_BYTES = 32;

/** As Standard Webhooks write it. */
const newSecret = () => `whsec_${btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(SECRET_BYTES))))}`;

/** The rest of a URL may be a secret. @param {string} url */
const origin = (url) => (URL.canParse(url) ? new URL(url).origin : url);

/** @param {Json} webhook @returns {string | undefined} */
const patterns = ({ repositories }) => repositories?.map(shownName).join(", ");

/** @param {Json} session @param {Json} stored @param {URLSearchParams} values */
async function save(session, stored, values) {
  const url = typed(values, "url") ?? "";
  const signing = values.get("signing");
  const hasMoved = origin(url) !== origin(stored.url);
  if (signing === "kept" && hasMoved) throw new Error("Another receiver needs a new secret.");
  const secret = signing === "new" ? newSecret() : undefined;
  const name = stored.name ?? [values.get("team"), typed(values, "name")].filter(Boolean).join("/");
  await put(resourcePath("webhooks", name), {
    ...stored, url, secret, unsigned: signing === "none",
    repositories: typed(values, "repositories") === patterns(stored) ? stored.repositories : await longNames(words(values, "repositories")),
    allow: session.may_administer ? words(values, "allow") : hasMoved ? [] : stored.allow,
  });
  if (!secret) return { page: currentPage() };
  return { content: [h("p", {}, "Give this secret to the receiver now: it cannot be shown again."), command(secret)], hasChanged: true };
}

/** @param {string} label @param {Json} session @param {Json} stored @param {string[][]} owners For a new one. */
const editor = (label, session, stored, owners) => dialogButton(label, async () => ({
  content: [
    !stored.name && [input("Name", { name: "name", required: "" }), choice("Gets the events of", { name: "team" }, owners)],
    input("URL", { name: "url", type: "url", value: stored.url, required: "" }),
    input("Only these repositories", { name: "repositories", value: patterns(stored), placeholder: "shop/**, npm/shop" }),
    choice("Signature", { name: "signing", value: stored.unsigned && "none" },
      [...(stored.name && !stored.unsigned ? [["kept", "With the present secret"]] : []), ["new", "With a new secret"], ["none", "None"]]),
    session.may_administer && input("Private networks", { name: "allow", value: stored.allow?.join(", ") }, "A receiver at a private address needs its network here, such as 10.0.0.0/8."),
  ],
  button: "Save",
  next: (values) => save(session, stored, values),
}));

/** @param {Json} webhook @returns {Promise<Content>} */
async function status({ name }) {
  const { failure, dead, dead_reason: reason, is_incomplete: isIncomplete } = await get(resourcePath("webhook-status", name));
  return [
    failure ? [badge("failed"), " ", h("span", { class: "lines" }, failure)] : isIncomplete ? "Unknown: a core does not answer" : "Nothing waits",
    dead > 0 && h("div", { class: "lines" }, `${counted(dead, "event")} given up: ${reason}`),
  ];
}

/** @param {View} view */
export async function webhooks({ session }) {
  const [{ webhooks: all }, teams] = await Promise.all([get("webhooks"), teamsOf(session)]);
  const owners = teams.filter((team) => mayManage(session, team)).map(({ name }) => [name, `the team ${name}`]);
  if (session.may_administer) owners.unshift(["", "the whole registry"]);
  /** @param {Json} one */
  const row = (one) => [
    path(one.name), h("span", { class: "name" }, origin(one.url)), path(patterns(one) ?? (one.name.includes("/") ? "the team's" : "all")), later(status(one)),
    isOfFile(one) ? fileBadge() : [editor("Edit", session, one, []), " ", action("Delete", `Delete the webhook ${one.name}, with the events that wait for it?`, () => remove(resourcePath("webhooks", one.name)))],
  ];
  return [
    titled("h1", "Webhooks", owners.length > 0 && editor("New webhook", session, { revision: "", derived: false }, owners)),
    table(["Webhook", "Receiver", "Repositories", "Deliveries", "Change"], all.map(row), empty("There is no webhook yet. One tells another system of every push and deletion.")),
  ];
}
