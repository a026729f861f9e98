// Creates a repository, and changes its upstream, members and readers.

import { FIELDS } from "./advice.js";
import { get, post, send } from "./api.js";
import { manageIfOffered } from "./calls.js";
import { advised, dialogButton } from "./dialog.js";
import { card, empty, failure, form, h, link, nodes, path, shownName, table, warning } from "./dom.js";
import { formats, offers } from "./formats.js";
import {
  area,
  choice,
  fieldset,
  input,
  lines,
  resourcePath,
  suggesting,
  suggestingLines,
  suggestingSeveral,
  typed,
  words,
} from "./forms.js";
import { placeOf } from "./listing.js";
import { mirrorSettings } from "./mirroring.js";
import { mayManage, ownedTeams, principalOf } from "./roles.js";
import { noneIfRefused, waysAround } from "./scopes.js";
import { readerNames, visibleRepositories } from "./suggestions.js";
import { DAY_SECONDS } from "./units.js";
import { enteredUpstream, plain, upstreamFields } from "./upstream.js";

/** @import { Content, View } from "./dom.js" */
/** @import { ContentRepository, RepositoryResource, ResolvedName, Session } from "./types/openapi.d.ts" */

/**
 * The settings that the form knows. The API leaves them to each format.
 * @typedef {object} Settings
 * @property {string[]} [assigned]
 * @property {string} [cache_of]
 * @property {boolean} [frozen]
 * @property {string[]} [includes]
 * @property {number} [minimum_age_seconds]
 * @property {boolean} [offline]
 * @property {Record<string, string | undefined>} [options]
 * @property {number} [refresh_seconds]
 * @property {string[]} [reserved]
 * @property {string} [upload_to]
 * @property {string | null} [upstream]
 */

/**
 * A repository with all that is stored of its settings.
 * @typedef {object} Stored
 * @property {ResolvedName} name
 * @property {string | null} plugin
 * @property {"images" | "packages" | "mirror" | "other"} kind `other` is a plugin that takes no settings.
 * @property {ContentRepository | null} about None if it does not exist yet.
 * @property {RepositoryResource} resource
 * @property {Settings} settings Those of `resource`.
 * @property {string | null | undefined} url The upstream's.
 */

/** @param {RepositoryResource} resource */
const settingsIn = (resource) => /** @type {Settings} */ (resource.settings ?? {});

/** @param {string} repository @returns {Promise<Stored>} */
async function read(repository) {
  const [resource, name, about] = await Promise.all([
    get("repository-settings/{name}", { name: repository }),
    get("content/name", { repository }),
    get("content/repository", { repository }).catch(noneIfRefused),
  ]);
  const common = { name, plugin: name.plugin, about, resource, settings: settingsIn(resource) };
  if (!name.plugin) return { ...common, kind: "images", url: resource.upstream?.url };
  const answer = /** @type {{ settings?: Settings } | null} */ (await manageIfOffered(name, "settings"));
  if (!answer?.settings) return { ...common, kind: "other", url: resource.upstream?.url };
  return { ...common, kind: name.mirrors ? "mirror" : "packages", url: answer.settings.upstream };
}

/** @param {string} [name] What the field begins with. */
export const newRepository = (name) =>
  dialogButton("New repository", async () => {
    const withContent = (await formats()).filter((one) => one.has_content);
    const offered = withContent.map(({ plugin, label }) => [plugin, `${label} (${plugin})`]);
    return {
      content: [
        choice("Format", { name: "plugin" }, [["", "Images and other OCI artifacts"], ...offered]),
        input("Name", { name: "name", value: name, required: "" }),
      ],
      button: "Continue",
      next: async (values) => {
        const plugin = values.get("plugin");
        const own = (typed(values, "name") ?? "").replace(new RegExp(`^${plugin}/`), "");
        const repository = plugin ? `artifacts/${plugin}/${own}` : own;
        const { about, resource } = await read(repository);
        if (about || resource.upstream) throw new Error(`${shownName(repository)} exists already.`);
        return { page: `settings/${repository}?new` };
      },
    };
  });

/** @param {string} repository @returns {Promise<{ hasFailed: boolean, content: Content }>} */
export async function tryUpstream(repository) {
  const { url, failure: cause } = await post("try-upstream", { repository });
  return {
    hasFailed: Boolean(cause),
    content: cause
      ? failure(`The upstream does not work: ${cause}`)
      : card("good", `The upstream ${url} answers. Whether its path is right shows with the first download.`),
  };
}

// === the page ===

/** @param {View} view */
export async function settings({ rest, query, session }) {
  if (!rest) return cachesAndGroups();
  const stored = await read(rest);
  const isNew = query.has("new");
  const name = shownName(rest);
  const title = h("h1", {}, isNew ? `New repository ${name}` : ["Settings of ", link(placeOf(rest), name)]);
  const obstacle = obstacleOf(session, stored);
  if (obstacle) return [title, empty(obstacle)];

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
      said.replaceChildren(
        ...notes,
        h("p", {}, "The settings are saved. Correct them here, or ", link(placeOf(rest), "open the repository"), "."),
      );
    } catch (error) {
      said.replaceChildren(failure(error));
    }
    button.disabled = false;
    said.scrollIntoView({ block: "nearest" });
  };
  const fields = [
    hasUpstreamFields(session, stored) && upstreamFields(session, stored),
    stored.kind === "packages" && packageFields(session, stored),
    hasReaderField(session, stored) && readerField(session, stored),
  ];
  return [title, form({ class: "stacked" }, submit, fields, said, button)];
}

/** Why the user gets no form. @param {Session} session @param {Stored} stored */
function obstacleOf(session, stored) {
  const { kind, about, resource } = stored;
  // Observers are shown all settings, also of what they may not pull.
  const mayConfigure = about ? about.may_configure : session.may_configure || !session.may_observe;
  if (!mayConfigure) return "You may not change the settings of this repository.";
  if (kind === "images" && resource.upstream && !session.may_administer)
    return "Only an administrator changes a cache of images.";
  if (hasUpstreamFields(session, stored) || hasReaderField(session, stored)) return null;
  return about
    ? "Only an owner of its team says who else may read it."
    : "It needs no settings: the first push creates it.";
}

/** @param {Session} session @param {Stored} stored */
const hasUpstreamFields = (session, { kind }) => (kind === "images" ? session.may_administer : kind !== "other");

/** The team of a repository that does not exist yet is not known. @param {Session} session @param {Stored} stored */
const mayAddReaders = (session, { about }) =>
  mayManage(session, about?.team ?? "") || (!about && ownedTeams(session).length > 0);

/** Whoever may delete a repository may also remove its readers. @param {Session} session @param {Stored} stored */
const hasReaderField = (session, stored) =>
  mayAddReaders(session, stored) || Boolean(stored.resource.readers?.length && stored.about?.rights.includes("delete"));

/** @param {Session} session @param {Stored} stored */
function readerField(session, stored) {
  const attributes = { name: "readers", value: stored.resource.readers?.join(", ") };
  const hint =
    "Who may pull besides the team: users, group/NAME, team/NAME, authenticated, or anonymous for everybody.";
  const inherited = (stored.resource.inherited ?? []).filter(({ readers }) => readers?.length);
  return fieldset(
    "Access",
    mayAddReaders(session, stored)
      ? suggestingSeveral(FIELDS.readers, attributes, readerNames(session), hint)
      : input(FIELDS.readers, attributes, "You can remove readers. Only an owner of the team adds one."),
    ...inherited.map(({ from, readers = [] }) =>
      h("p", {}, `${readers.join(", ")} can also pull, by the pattern ${from}.`),
    ),
  );
}

/** @param {Session} session @param {Stored} stored */
function packageFields(session, stored) {
  const { name, settings } = stored;
  const days = settings.minimum_age_seconds && settings.minimum_age_seconds / DAY_SECONDS;
  return [
    offers(name.verbs, "include") && groupFields(session, stored),
    fieldset(
      "Public packages",
      area(
        FIELDS.reserve,
        "reserved",
        settings.reserved?.join("\n"),
        "No upstream is asked for these. Write one name or pattern on each line.",
      ),
      offers(name.verbs, "minimum_age") &&
        input(
          FIELDS["minimum-age"],
          { name: "age", type: "number", min: 0, step: "any", value: days },
          "Younger versions of an upstream are withheld.",
        ),
    ),
  ];
}

/** @param {Settings} settings */
const showsAssignments = ({ includes, assigned }) => Boolean(includes ?? assigned);

/** @param {Session} session @param {Stored} stored */
function groupFields(session, { name, plugin, settings }) {
  const ofFormat = visibleRepositories(session, plugin ?? "");
  /** @param {string} begun */
  const others = async (begun) => (await ofFormat(begun)).filter((one) => one !== shownName(name.repository));
  const members = suggestingLines(
    FIELDS.include,
    { name: "includes", value: settings.includes?.join("\n"), adding: "Add a member" },
    others,
    `Clients also get the packages of these repositories. Write one on each line, such as ${plugin}/shop, or ${plugin}/vendor=PATTERN for only some names.`,
  );
  const enteredMembers = async () => members[0].querySelector("textarea")?.value.match(/^[^=\s]+/gm) ?? [];
  return fieldset(
    "Group",
    members,
    showsAssignments(settings) &&
      area(
        FIELDS.assign,
        "assigned",
        settings.assigned?.join("\n"),
        "If several members have published a name, write MEMBER=NAME for each that is to supply it.",
      ),
    suggesting(
      FIELDS["upload-to"],
      { name: "upload_to", value: settings.upload_to },
      enteredMembers,
      "One of the members. Otherwise the group stores them itself.",
    ),
  );
}

// === saving ===

/** Keeps those that the form does not show. @param {Stored} stored @param {URLSearchParams} values @returns {Settings} */
function enteredSettings(stored, values) {
  const { kind, name, settings } = stored;
  if (kind === "mirror") return mirrorSettings(stored, values);
  if (kind === "packages") return packageSettings(stored, values);
  if (kind === "other" || values.has("url")) return settings;
  return Object.fromEntries(Object.entries(settings).filter(([key]) => name.settings_without_upstream.includes(key)));
}

/** @param {Stored} stored @param {URLSearchParams} values @returns {Settings} */
function packageSettings({ name, plugin, resource, settings: present }, values) {
  const settings = { ...present };
  if (plain(typed(values, "url")) !== plain(resource.upstream?.url)) {
    settings.cache_of = values.has("keep_cache") ? (settings.cache_of ?? resource.upstream?.url) : undefined;
  }
  if (!values.has("url")) settings.offline = settings.frozen = undefined;
  /** A member may be named without its format. @param {string} line */
  const withFormat = (line) => (/^[^=]*\/|^\(/.test(line) ? line : `${plugin}/${line}`);
  /** @param {string} field */
  const members = (field) => (typed(values, field) ? lines(values, field).map(withFormat) : undefined);
  settings.reserved = lines(values, "reserved");
  if (offers(name.verbs, "minimum_age"))
    settings.minimum_age_seconds = Math.round(Number(values.get("age")) * DAY_SECONDS);
  if (offers(name.verbs, "include")) {
    settings.includes = members("includes");
    settings.upload_to = members("upload_to")?.[0];
    if (showsAssignments(present)) settings.assigned = members("assigned");
  }
  return settings;
}

/**
 * The description of the API has neither this query nor the warnings.
 * @param {Stored} stored
 * @param {RepositoryResource} wanted
 * @returns {Promise<RepositoryResource & { warnings?: string[] }>}
 */
async function store({ name, kind }, wanted) {
  const query = `warnings=true&create=${kind === "packages" || kind === "mirror"}`;
  const call = `api/v1/${resourcePath("repository-settings", name.repository)}?${query}`;
  return (await send(call, { method: "PUT", body: wanted })).json();
}

/**
 * @param {Session} session
 * @param {Stored} stored It is updated, since the form can be saved again.
 * @param {URLSearchParams} values
 * @returns {Promise<Content>} What the user should see before the repository's page.
 */
async function save(session, stored, values) {
  const { repository } = stored.name;
  const wanted = { ...stored.resource, settings: enteredSettings(stored, values) };
  if (hasReaderField(session, stored))
    wanted.readers = words(values, "readers", stored.resource.readers).map(principalOf);
  if (hasUpstreamFields(session, stored)) wanted.upstream = enteredUpstream(session, stored, values);
  // The form does not show the logins for other servers, so they stay. Images can have them only with an upstream.
  if (stored.kind === "images" && !wanted.upstream) wanted.logins = undefined;
  const { warnings = [], ...resource } = await store(stored, wanted);
  Object.assign(stored, { resource, settings: settingsIn(resource), url: typed(values, "url") });
  try {
    const detours = await waysAround(stored.kind === "images" && wanted.upstream ? `${repository}/**` : repository);
    const canBeTried = /^http/i.test(plain(stored.url)) && !wanted.settings.offline;
    const tried = canBeTried ? await tryUpstream(repository) : null;
    return [[...warnings, ...detours].map(warning), tried?.hasFailed && tried.content];
  } catch (error) {
    throw advised(error, "The other settings are saved.");
  }
}

// === all that have settings ===

async function cachesAndGroups() {
  const { repositories = [] } = await get("repository-settings");
  /** @param {RepositoryResource} one */
  const row = (one) => [
    link(placeOf(one.name), path(shownName(one.name))),
    path(settingsIn(one).upstream ?? one.upstream?.url ?? ""),
    path(settingsIn(one).includes?.join(", ") ?? ""),
  ];
  const all = repositories.filter((one) => one.upstream || settingsIn(one).includes);
  return [
    h("h1", {}, "Caches and groups"),
    table(["Repository", "Upstream", "Members"], all.map(row), empty("There is none that you may configure.")),
  ];
}
