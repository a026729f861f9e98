// Creates a repository, and changes its upstream, members and readers.

import { get, post, put } from "./api.js";
import { manageIfOffered } from "./calls.js";
import { advised, dialogButton } from "./dialog.js";
import { card, empty, failure, form, h, link, nodes, path, shownName, table } from "./dom.js";
import { formats, offers } from "./formats.js";
import { area, check, choice, fileBadge, input, isOfFile, lines, resourcePath, secret, typed, words } from "./forms.js";
import { guardWarnings } from "./guards.js";
import { placeOf } from "./listing.js";
import { MIRRORING, mirrorFields, mirrorSettings } from "./mirroring.js";
import { principalOf } from "./roles.js";
import { DAY_SECONDS } from "./tokens.js";

/** @import { Content, Json, View } from "./dom.js" */

/** A repository with all that is stored of its settings.
 * @typedef {{ repository: string, plugin?: string, verbs?: string[], resource: Json, url?: string, ofFormat: boolean, mirror: boolean }} Stored */

/** The core's advice names the flags of `gossamer repo set`. @type {[RegExp, string][]} */
const FIELDS = [
  [/`gossamer \w+ sync [^`]+`/g, "“Sync now” on the repository's page"],
  [/--option gpg_key=.*/g, "the publisher's keys, or accept commits that are not signed"],
  [/`?--upstream-allow( [\w./:]*\w)?`?/g, "“Private networks” under “Login and network”"],
  [/`?--upstream-(password-file|token-file|user)( [A-Z]+\b)?`?/g, "the login under “Login and network”"],
  [/`?--upstream-ca[\w-]*( [A-Z]+\b)?`?/g, "“Certificate authority”"],
  [/`?--upstream(?![\w-])`?/g, "the upstream's URL"],
];

/** @param {string} advice */
const inFormWords = (advice) => FIELDS.reduce((text, [flag, field]) => text.replace(flag, field), advice);

/** @param {string} [name] */
export const newRepository = (name) => dialogButton("New repository", async () => {
  const offered = (await formats()).filter((one) => one.has_content).map(({ plugin, label }) => [plugin, `${label} (${plugin})`]);
  return {
    content: [choice("Format", { name: "plugin" }, [["", "Images and other OCI artifacts"], ...offered]), input("Name", { name: "name", value: name, required: "" })],
    button: "Continue",
    next: async (values) => {
      const plugin = values.get("plugin");
      const own = (typed(values, "name") ?? "").replace(new RegExp(`^${plugin}/`), "");
      const repository = plugin ? `artifacts/${plugin}/${own}` : own;
      const { resource } = await read(repository);
      const exists = await get(`content/repository?${new URLSearchParams({ repository })}`).then(() => true, () => false);
      if (exists || resource.upstream) throw new Error(`${shownName(repository)} exists already.`);
      return { page: `settings/${repository}?new` };
    },
  };
});

/** @param {string} repository @returns {Promise<Stored>} */
async function read(repository) {
  const about = { repository, plugin: repository.match(/^artifacts\/([^/]+)/)?.[1] };
  const resource = await get(resourcePath("repository-settings", repository));
  const { verbs } = await get(`content/name?${new URLSearchParams({ repository })}`);
  const mirrors = MIRRORING.includes(about.plugin ?? "");
  const settings = about.plugin && (await manageIfOffered(about, "settings"))?.settings;
  const url = settings ? settings.upstream : resource.upstream?.url;
  return { ...about, verbs, resource, url, ofFormat: Boolean(settings) && !mirrors, mirror: Boolean(settings) && mirrors };
}

/** @param {string} repository @returns {Promise<{ hasFailed: boolean, content: Content }>} */
export async function tryUpstream(repository) {
  const { url, failure: cause } = await post("try-upstream", { repository });
  return { hasFailed: Boolean(cause), content: cause ? failure(`The upstream does not work: ${inFormWords(cause)}`) : card("good", `The upstream ${url} answers. Whether its path is right shows with the first download.`) };
}

/** @param {string} legend @param {...Content} content */
const part = (legend, ...content) => h("fieldset", { class: "card" }, h("legend", {}, legend), content);

/** @param {Json} session @param {Stored} stored */
function upstreamFields(session, stored) {
  const { resource: { upstream = {} }, mirror, plugin } = stored;
  const hint = mirror ? "A mirror copies all that its upstream has, and takes no uploads." : "What the repository lacks is fetched from there, and cached.";
  return part("Upstream",
    input("URL", { name: "url", value: stored.url, autofocus: "" }, [hint, plugin ? " Leave it empty for your own content alone." : " The name then is a prefix for all its images."]),
    mirror && mirrorFields(stored),
    stored.ofFormat && upstream.url && check("A new URL is a mirror of the present one, so keep what was fetched", "keep_cache"),
    h("details", { open: Object.keys(upstream).length > 1 && "" }, h("summary", {}, "Login and network"),
      input("User", { name: "username", value: upstream.username }),
      secret("Password, or without a user a bearer token", { name: "secret", placeholder: (upstream.username || upstream.bearer) && "unchanged" }),
      (upstream.username || upstream.bearer) && check("Remove the login", "no_login"),
      area("Certificate authority", "authority", upstream.authority, "In PEM, if the upstream has a private one."),
      session.may_administer && input("Private networks", { name: "allow", value: upstream.allow?.join(", ") }, "An upstream at a private address needs its network here, such as 10.0.0.0/8.")));
}

/** @param {Stored} stored */
function packageFields({ plugin = "", verbs, resource: { settings = {} } }) {
  const days = settings.minimum_age_seconds && settings.minimum_age_seconds / DAY_SECONDS;
  return [
    offers(verbs, "include") && part("Group",
      area("Members", "includes", settings.includes?.join("\n"), `Clients also get the packages of these repositories. Write one on each line, such as ${plugin}/shop, or ${plugin}/vendor=PATTERN for only some names.`),
      settings.includes && area("Assigned names", "assigned", settings.assigned?.join("\n"), "If several members have published a name, write MEMBER=NAME for each that is to supply it."),
      input("Uploads go to", { name: "upload_to", value: settings.upload_to }, "One of the members. Otherwise the group stores them itself.")),
    part("Public packages",
      area("Reserved names", "reserved", settings.reserved?.join("\n"), "No upstream is asked for these. Write one name or pattern on each line."),
      offers(verbs, "minimum_age") && input("Minimum age in days", { name: "age", type: "number", min: 0, step: "any", value: days }, "Younger versions of an upstream are withheld.")),
  ];
}

/** @param {string} [url] */
const plain = (url = "") => url.replace(/^sparse\+|\/+$/g, "");

/** @param {string} [url] */
const origin = (url) => plain(url).split("/", 3).join("/");

/** What belongs to one server does not follow the URL to another. @param {Json} session @param {Stored} stored @param {URLSearchParams} values */
function upstreamOf(session, stored, values) {
  const { resource: { upstream: present }, mirror } = stored;
  // The form has no upstream for a plugin that takes no settings.
  if (stored.plugin && !stored.ofFormat && !mirror) return present;
  let url = typed(values, "url");
  // The login of a mirror may be for any of its servers.
  if (mirror && present && plain(url) === plain(stored.url ?? "") && origin(url) !== origin(present.url)) url = present.url;
  if (!url) {
    if (values.has("secret") || (!present && ["username", "authority", "allow"].some((name) => values.has(name)))) throw new Error("A login or a network needs the upstream's URL.");
    return undefined;
  }
  const kept = origin(url) === origin(present?.url) ? present : {};
  const username = typed(values, "username");
  const login = values.has("no_login") ? {} : { username, secret: values.get("secret"), bearer: !username && (values.has("secret") || present?.bearer) };
  if (!login.secret && ((login.username && login.username !== kept.username) || (login.bearer && !kept.bearer))) {
    throw new Error("Enter the password or token. A stored one is not used for another user or server.");
  }
  const rest = {
    client_certificate: kept.client_certificate, ...login,
    authority: values.get("authority")?.replaceAll("\r", ""), allow: session.may_administer ? words(values, "allow") : kept.allow,
  };
  return { ...rest, url };
}

/** The settings that images keep when they have no upstream. */
const WITHOUT_CACHE = ["assigned", "hiding_uploads", "hosts", "immutable", "includes", "reserved", "upload_to"];

/** @param {Stored} stored @param {URLSearchParams} values */
function settingsOf({ plugin, resource, ofFormat }, values) {
  const settings = { ...resource.settings };
  if (!ofFormat && (plugin || values.has("url"))) return settings;
  if (!ofFormat) return Object.fromEntries(Object.entries(settings).filter(([key]) => WITHOUT_CACHE.includes(key)));
  if (plain(typed(values, "url")) !== plain(resource.upstream?.url)) {
    settings.cache_of = values.has("keep_cache") ? (settings.cache_of ?? resource.upstream.url) : undefined;
  }
  if (!values.has("url")) settings.offline = settings.frozen = undefined;
  const member = (/** @type {string} */ name) => (/^[^=]*\/|^\(/.test(name) ? name : `${plugin}/${name}`);
  const members = (/** @type {string} */ name) => (typed(values, name) ? lines(values, name).map(member) : undefined);
  return {
    ...settings, reserved: lines(values, "reserved"), minimum_age_seconds: Math.round(Number(values.get("age")) * DAY_SECONDS),
    includes: members("includes"), assigned: members("assigned"), upload_to: members("upload_to")?.[0],
  };
}

/** Returns what the user should see before the repository's page.
 * @param {Json} session @param {Stored} stored @param {URLSearchParams} values @returns {Promise<Content>} */
async function save(session, stored, values) {
  const { repository, resource: before } = stored;
  const settings = stored.mirror ? mirrorSettings(stored, values) : settingsOf(stored, values);
  const wanted = { ...before, readers: words(values, "readers").map(principalOf), upstream: upstreamOf(session, stored, values), settings };
  const query = `?warnings=true&create=${stored.ofFormat || stored.mirror}`;
  const { warnings = [], ...resource } = await put(resourcePath("repository-settings", repository) + query, wanted);
  stored.resource = resource;
  stored.url = typed(values, "url");
  try {
    warnings.push(...await guardWarnings(session, !stored.plugin && wanted.upstream ? `${repository}/**` : repository));
    const tried = /^http/i.test(plain(stored.url)) && !settings.offline ? await tryUpstream(repository) : null;
    return [warnings.map((/** @type {string} */ text) => card("warn", inFormWords(text))), tried?.hasFailed && tried.content];
  } catch (error) {
    throw advised(error, "The other settings are saved.");
  }
}

/** A cache of images has no repository of its own name, so only this list has it. */
async function overview() {
  /** @param {Json} one */
  const row = (one) => [
    [link(placeOf(one.name), path(shownName(one.name))), " ", isOfFile(one) && fileBadge()],
    path(one.settings?.upstream ?? one.upstream?.url ?? ""), path(one.settings?.includes?.join(", ") ?? ""),
  ];
  const all = (await get("repository-settings")).repositories.filter((/** @type {Json} */ one) => one.upstream || one.settings?.includes);
  return [h("h1", {}, "Caches and groups"), table(["Repository", "Upstream", "Members"], all.map(row), empty("There is none that you may configure."))];
}

/** @param {View} view */
export async function settings({ rest, query, session }) {
  if (!rest) return overview();
  const stored = await read(rest);
  const isNew = query.has("new");
  const title = h("h1", {}, isNew ? ["New repository ", shownName(rest)] : ["Settings of ", link(placeOf(rest), shownName(rest))]);
  if (isOfFile(stored.resource)) return [title, empty("The core's configuration file defines this cache, so change it there.")];
  if (!stored.plugin && stored.resource.upstream && !session.may_administer) return [title, empty("Only an administrator changes a cache of images.")];
  const said = h("div", { "aria-live": "polite" });
  const button = h("button", { type: "submit" }, isNew ? "Create" : "Save");
  /** @param {URLSearchParams} values */
  const submit = async (values) => {
    button.disabled = true;
    said.replaceChildren(h("p", { class: "faint" }, "Saving…"));
    try {
      const notes = nodes(await save(session, stored, values));
      if (notes.length === 0 && said.isConnected) return location.assign(`#/${placeOf(rest)}`);
      button.textContent = "Save";
      said.replaceChildren(...notes, h("p", {}, "The settings are saved. Correct them here, or ", link(placeOf(rest), "open the repository"), "."));
    } catch (error) {
      if (error instanceof Error) error.message = inFormWords(error.message);
      said.replaceChildren(failure(error));
    }
    button.disabled = false;
    said.scrollIntoView({ block: "nearest" });
  };
  return [title, form({ class: "stacked" }, submit,
    (stored.plugin ? stored.ofFormat || stored.mirror : session.may_administer) && upstreamFields(session, stored),
    stored.ofFormat && packageFields(stored),
    part("Access", input("Further readers", { name: "readers", value: stored.resource.readers?.join(", ") },
      "Who may pull besides the team: users, group/NAME, authenticated, or anonymous for everybody. Only owners add readers.")),
    said, button)];
}
