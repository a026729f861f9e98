// Chooses the commands for a page, and fills in their templates. Pure, so that tests run it without a browser.

import { visible } from "./dom.js";

/** @import { Session } from "./types/openapi.d.ts" */
/** @import { Actions, Command, Repository } from "./types/plugins.d.ts" */

/** @typedef {{ name: string, stored?: string | null }} StoredFile */
/** What a page is about. With no property, it is the whole repository.
 * @typedef {object} Subject
 * @property {string} [package]
 * @property {string} [version]
 * @property {StoredFile[]} [files] Those of the version, with the main one first.
 * @property {string} [name] That of a file.
 * @property {string | null} [stored] Where the registry has the file or the image.
 * @property {string | null} [tag]
 * @property {string | null} [digest]
 * @property {string | null} [artifact_type] */
/**
 * @typedef {{ own: Map<string, string>, foreign: Map<string, string | undefined>, conditions: Map<string, boolean>,
 * prompts: boolean }} Values `own` are inserted as they are. `foreign` are users' texts. Without `prompts`, readers
 * replace a word in capitals.
 */

const TOKEN = "${GOSSAMER_TOKEN:?}";
export const TOKEN_IN_FILE = "YOUR_TOKEN";
const PLACEHOLDER = /(?<!\$)(\{(?:[a-z]+|ask [A-Z]+(?: [\w.-]+)?)\})/;
const PLAIN_WORD = /^[\w@%+:./-][\w@%+=:./-]*$/;
const CLOSED_QUOTES = /^(?:[^'"`\\#]|\\.|'[^']*'|"(?:[^"\\]|\\.)*")*$/s;

/** @type {Command} */
export const ENTER_TOKEN = {
  title: "Enter an access token",
  step: "login",
  text: "printf 'Access token: ' && read -rs GOSSAMER_TOKEN && export GOSSAMER_TOKEN && echo",
};

/** Login, pull and push of each client of the registry itself. */
const CLIENTS = {
  podman: [
    "podman login{if http} --tls-verify=false{end} --username {user} {host}",
    "podman pull{if http} --tls-verify=false{end} {host}/{reference}",
    "podman push{if http} --tls-verify=false{end} {ask IMAGE} {host}/{repository}:{ask TAG latest}",
  ],
  helm: [
    "helm registry login{if http} --plain-http{end} --username {user} {host}",
    "helm pull{if http} --plain-http{end} oci://{host}/{reference}",
    "helm push{if http} --plain-http{end} {ask FILE} oci://{namespace}",
  ],
  // Unless it is told, it takes localhost for plain HTTP.
  oras: [
    "oras login --plain-http{if https}=false{end} --username {user} {host}",
    "oras pull --keep-old-files --plain-http{if https}=false{end} {host}/{reference}",
    "oras push --plain-http{if https}=false{end} {host}/{repository}:{ask TAG latest} {ask FILE}",
  ],
};

/** @param {Subject} subject */
function clientOf({ artifact_type: type }) {
  if (!type || /image\.(config|index)|container\.image|manifest\.list/.test(type)) return "podman";
  return type.startsWith("application/vnd.cncf.helm.config.") ? "helm" : "oras";
}

/** @param {Repository} repository @param {Subject} subject @returns {Command[]} */
function registryCommands(repository, subject) {
  const client = clientOf(subject);
  const [login, pull, push] = CLIENTS[client];
  const docker =
    " Docker logs in and pulls in the same way{if http}, without --tls-verify, if {host} is among its insecure-registries{end}.";
  const note = `An access token works as the password.${client === "podman" ? docker : ""}`;
  /** @type {Command[]} */
  const all = [{ title: "Log in", step: "login", text: login, note }];
  if (subject.tag || subject.digest) all.push({ title: "Pull", step: "use", text: pull });
  if (!repository.plugin) all.push({ title: "Push", step: "publish", text: push });
  return all;
}

/** Replaces an earlier token, since clients differ in which of two they take. go looks for the host with its port.
 * @param {URL} core */
function netrc({ host, hostname }) {
  const logins = [...new Set([hostname, host])].map((machine) => `machine ${machine} login token password`);
  return [
    "touch ~/.netrc && chmod 600 ~/.netrc && (",
    `  others=$(grep -avF ${logins.map((login) => `-e '${login}'`).join(" ")} ~/.netrc)`,
    `  if tr -s ' \\t\\r\\n' ' ' <<<"$others" | grep -qF 'machine ${hostname} '; then`,
    `    echo '~/.netrc has another login for ${hostname}, and can hold only one.' >&2; exit 1`,
    "  fi",
    `  ours=$(printf '%s\\n' ${logins.map((login) => `"${login} ${TOKEN}"`).join(" ")}) &&`,
    `  printf '%s\\n' "$ours" "$others" >~/.netrc`,
    ")",
  ].join("\n");
}

/** Names that differ only in their separators get different ids. @param {string} name @param {URL} core */
function idOf(name, { host }) {
  const escaped = name.replace(/[^a-z\d-]/g, (mark) => `_${mark.charCodeAt(0).toString(16)}`).replace(/^\d/, "r_r$&");
  return `${escaped}-${host.replace(/[^a-z\d]+/g, "-")}`;
}

/** @param {{ stored?: string | null }} file @param {Actions | undefined} actions */
export const isFetched = ({ stored }, actions) => Boolean(actions?.fetched && stored?.endsWith(actions.fetched));

/**
 * Commands that come without lines for files expect the shell to ask for the token and for other values.
 * @param {Repository} repository
 */
const hasPrompts = ({ presentation }) => Boolean(presentation?.commands.every((one) => !one.file));

/** @param {string} segment */
const encoded = (segment) =>
  encodeURIComponent(segment).replace(/[!'()*~]/g, (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`);

/**
 * @param {URL} core
 * @param {Session} session
 * @param {Repository} repository
 * @param {Subject} subject
 * @param {boolean} login
 * @returns {Values}
 */
function valuesOf(core, session, repository, subject, login) {
  const url = core.href + repository.repository;
  const name = repository.presentation ? repository.repository.split("/").slice(2).join("/") : repository.repository;
  // helm takes a tag for a semantic version.
  const isByTag = subject.tag && (clientOf(subject) !== "helm" || /^\d+\.\d+\.\d+(-[a-z\d.-]+)?$/i.test(subject.tag));
  const own = {
    url,
    address: url.replace(/^\w+:\/\//, ""),
    core: core.href.slice(0, -1),
    scheme: core.protocol.slice(0, -1),
    host: core.host,
    hostname: core.hostname,
    repository: name,
    namespace: [core.host, ...name.split("/").slice(0, -1)].join("/"),
    id: idOf(name, core),
    token: TOKEN,
    netrc: netrc(core),
  };
  const foreign = {
    user: session.principal.match(/^user\/(.+)/)?.[1] ?? "token",
    reference: (subject.stored ?? repository.repository) + (isByTag ? `:${subject.tag}` : `@${subject.digest}`),
    package: subject.package,
    group: subject.package?.split(":")[0],
    artifact: subject.package?.split(":")[1],
    version: subject.version,
    name: subject.name,
    file: subject.name?.split("/").pop(),
    directory: (subject.name ?? subject.files?.[0]?.name)?.split("/").at(-2),
    path: subject.name?.split("/").map(encoded).join("/"),
  };
  const http = core.protocol === "http:";
  const user = session.principal !== "anonymous";
  const file = subject.files?.[0] ?? subject;
  const isOwn = Boolean(file.stored) && !isFetched(file, repository.presentation?.actions);
  const after = (/** @type {StoredFile} */ one) =>
    `-${one.name?.split("/").pop()}`.split(`-${subject.version}`).pop() ?? "";
  const endings = (subject.files ?? []).map(after).filter((rest) => rest.startsWith("."));
  const conditions = {
    login,
    anonymous: !login,
    user,
    http,
    https: !http,
    version: Boolean(subject.version),
    directory: Boolean(foreign.directory),
    own: isOwn,
    hostname: true,
  };
  const prompts = hasPrompts(repository);
  return {
    prompts,
    own: new Map(Object.entries(own)),
    foreign: new Map(Object.entries(foreign)),
    conditions: new Map(
      Object.entries({ ...conditions, ...Object.fromEntries(endings.map((ending) => [ending, true])) }),
    ),
  };
}

/** What is left of a template by its conditions. One of a later release is false.
 * @param {string} template @param {Values} values */
function chosen(template, { conditions }) {
  /** @type {boolean[]} */
  const open = [];
  let text = "";
  for (const piece of template.split(/(\{if [^{}]*\}|\{else\}|\{end\})/)) {
    if (piece.startsWith("{if "))
      open.push(
        piece
          .slice(4, -1)
          .split(" or ")
          .some((name) => conditions.get(name)),
      );
    else if (piece === "{else}") open.push(!open.pop());
    else if (piece === "{end}") open.pop();
    else if (open.every(Boolean)) text += piece;
  }
  return text;
}

/** A user's text as part of one word for the shell, or null if it cannot safely follow `before`.
 * @param {string} text @param {string} before */
function word(text, before) {
  const isOption = text.startsWith("-") && /(^|\s)['"]?$/.test(before) && !before.endsWith(" -- ");
  if (isOption || visible(text) !== text || /[\t\n]/.test(text)) return null;
  if (PLAIN_WORD.test(text)) return text;
  // Quotes protect nothing within other quotes, or in a here-document.
  return CLOSED_QUOTES.test(before) && !/<<|\$$/.test(before) ? `'${text.replaceAll("'", "'\\''")}'` : null;
}

/** @param {string} template @param {Values} values @param {boolean} [isFile] @returns {string | null} */
function filled(template, values, isFile) {
  /** @type {Map<string, string>} */
  const questions = new Map();
  /** @param {string} name @param {string} [otherwise] */
  const ask = (name, otherwise) => {
    if (!values.prompts) return otherwise ?? name;
    const prompt = name[0] + name.slice(1).toLowerCase() + (otherwise ? ` [${otherwise}]` : "");
    // The reader's shell has variables such as PATH and VERSION.
    const variable = `my_${name.toLowerCase()}`;
    questions.set(variable, `printf '${prompt}: ' && read -r ${variable} &&`);
    return otherwise ? `"\${${variable}:-${otherwise}}"` : `"$${variable}"`;
  };
  let text = "";
  for (const [position, piece] of chosen(template, values).split(PLACEHOLDER).entries()) {
    const [key, variable, otherwise] = position % 2 ? piece.slice(1, -1).split(" ") : [""];
    const foreign = values.foreign.get(key);
    /** @type {string | null} */
    let value = values.own.get(key) ?? piece;
    if (variable) value = ask(variable, otherwise);
    else if (isFile && key === "token") value = TOKEN_IN_FILE;
    else if (isFile && foreign) value = PLAIN_WORD.test(foreign) ? foreign : null;
    else if (values.foreign.has(key)) value = foreign ? word(foreign, text) : ask(key.toUpperCase());
    if (value === null) return null;
    text += value;
  }
  if (questions.size === 0) return text;
  // As one command, or `read` would take the next pasted line for its answer.
  return [...questions.values()].join(" ") + (text.includes("\n") ? ` {\n${text}\n}` : `\n${text}`);
}

/** @param {Command} command */
function scopeOf({ text }) {
  if (/\{(name|file|path)\}/.test(text)) return "file";
  return /\{(package|version)\}/.test(text) ? "package" : "repository";
}

/** Those that fit the subject best. A package is asked for if there is nothing else.
 * @param {Command[]} commands @param {Subject} subject */
function fitting(commands, subject) {
  const scopes = [subject.name && "file", subject.package && "package", "repository", "package"];
  return (
    scopes.map((scope) => commands.filter((one) => scopeOf(one) === scope)).find((found) => found.length > 0) ?? []
  );
}

/** The commands of a page, each list in the order in which to run it.
 * @param {URL} core @param {Session} session @param {Repository} repository @param {Subject} subject
 * @returns {{ setup: Command[], use: Command[], publish: Command[] }} */
export function offered(core, session, repository, subject) {
  if (!/^[\w%:./~[\]-]+$/.test(core.href + repository.repository)) return { setup: [], use: [], publish: [] };
  /** @type {Command[]} */
  const declared = repository.presentation?.commands ?? registryCommands(repository, subject);
  /** @param {string} step */
  const of = (step) => declared.filter((one) => one.step === step);
  /** @param {Command[]} commands @param {boolean} login */
  const render = (commands, login) => {
    const values = valuesOf(core, session, repository, subject, login);
    const all = commands.map((one) => {
      const text = filled(one.text, values, Boolean(one.file));
      const note =
        text === null ? "No command is offered, since this name is not safe to paste." : filled(one.note ?? "", values);
      return { ...one, text: text ?? "", note: note ?? "", file: one.file && (filled(one.file, values) ?? "") };
    });
    return all.filter(({ text, note }) => text || note);
  };
  const isUser = session.principal !== "anonymous";
  const isPrivate = isUser && !repository.is_public;
  const mayPublish = repository.rights?.includes("create") && !repository.is_snapshot;
  const use = render(fitting(of("use"), subject), isPrivate);
  const publish = mayPublish ? render(of("publish"), isUser) : [];
  const token = hasPrompts(repository) ? [ENTER_TOKEN] : [];
  const login = render(of("login"), true);
  if (use.length + publish.length === 0) return { setup: [], use, publish };
  if (isPrivate) return { setup: [...token, ...render(of("setup"), true), ...login], use, publish };
  return {
    setup: render(of("setup"), false),
    use,
    publish: isUser && publish.length > 0 ? [...token, ...login, ...publish] : publish,
  };
}
