// Searching and browsing repositories, with the commands of their clients.

import { core, get, repositories as search } from "./api.js";
import { code, command, copy, empty, failure, field, form, h, link, nodes, short, table, when } from "./dom.js";

/** @import { Content, Json, View } from "./dom.js" */

/** One word for a shell. @param {string} text */
const quoted = (text) => (/^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

const [PODMAN_PLAIN, ORAS_PLAIN] = core.protocol === "http:" ? ["--tls-verify=false ", "--plain-http "] : ["", ""];

/** @param {string} path */
const download = (path) => `curl -fLOJ ${quoted(core + path.split("/").map(encodeURIComponent).join("/"))}`;

/** By plugin: how to use the repository that a plugin keeps in `parent/part`, and how to get one of its files.
 * @type {Record<string, { whole: (parent: string, part: string) => string, file?: (parent: string, title: string) => string }>} */
const FORMATS = {
  static: { whole: (parent) => `wget -r -np -nH ${core}${parent}/file/`, file: (parent, title) => download(`${parent}/file/${title}`) },
  yum: { whole: (parent) => `dnf --repofrompath=${parent.split("/").slice(2).join("-")},${core}${parent}/repo install PACKAGE` },
  pypi: { whole: (parent, part) => `pip install --index-url ${core}${parent}/simple/ ${part === "simple.index" ? "PROJECT" : part.replace(/\.upstream$/, "")}` },
  ostree: { whole: (parent) => `ostree remote add ${parent.split("/").pop()} ${core}${parent}/repo` },
  mirror: { whole: (parent) => `wget -r -np -nH ${core}${parent}/` },
  jobs: { whole: (parent) => `gossamer job runs --project ${parent.split("/").pop()}` },
};

/** @param {string} name */
const format = (name) => name.match(/^artifacts\/([^/]+)\//)?.[1] ?? "OCI";

/** @param {number} bytes */
function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(bytes || 1) / 10));
  return `${(bytes / 1024 ** power).toFixed(power ? 1 : 0)}\u00a0${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** @param {View} view */
export async function repositories({ rest, query }) {
  if (rest) return repository(rest, query);
  const words = query.get("search") ?? "";
  const results = h("div", { "aria-live": "polite" }, await found(words, Number(query.get("offset") ?? 0)));
  let latest = words;
  /** @param {string} typed */
  const look = async (typed) => {
    latest = typed;
    history.replaceState(null, "", `#/repositories?${new URLSearchParams({ search: typed })}`);
    const content = await found(typed, 0).catch(failure);
    if (latest === typed) results.replaceChildren(...nodes(content));
  };
  const input = (/** @type {{ target: HTMLInputElement }} */ event) => look(event.target.value);
  const box = field("Search by name", { name: "search", type: "search", value: words, autofocus: "", input }, true);
  return [h("h1", {}, "Repositories"), form({ role: "search" }, (values) => look(values.get("search") ?? ""), box), results];
}

/** @param {string} words @param {number} offset @returns {Promise<Content>} */
async function found(words, offset) {
  const page = await search(words, offset);
  const none = words || offset
    ? empty(`No ${offset ? "further " : ""}repository that you may pull has such a name.`)
    : [empty("There is no repository yet that you may pull. A push creates one:"), command(`podman push ${PODMAN_PLAIN}IMAGE ${core.host}/team/app:1`)];
  return [
    table(["Repository", "Format"], page.repositories.map((/** @type {string} */ name) => [link(`repositories/${name}`, name), format(name)]), none),
    page.next !== null && link(`repositories?${new URLSearchParams({ search: words, offset: page.next })}`, "Next page"),
  ];
}

/** The commands that a package format declares. None while no instance runs, or without rights on the whole plugin.
 * @param {string} parent @returns {Promise<Content>} */
async function declared(parent) {
  const { commands = [] } = await get(`artifacts/${format(parent)}/api/v1/doc/format`).catch(() => ({ commands: [] }));
  /** @param {string} text */
  const filled = (text) => text.replaceAll("{url}", core + parent).replaceAll("{package}", "PACKAGE").replaceAll("{version}", "VERSION");
  return commands.map((/** @type {Json} */ { title, text }) => [h("p", {}, title), command(filled(text))]);
}

/** @param {string} name @param {URLSearchParams} query */
async function repository(name, query) {
  const page = await get(`browse/${encodeURIComponent(name)}?${query}`);
  const [parent, part] = [name.slice(0, name.lastIndexOf("/")), name.slice(name.lastIndexOf("/") + 1)];
  const known = Object.hasOwn(FORMATS, format(name)) ? FORMATS[format(name)] : undefined;
  const types = ["file", "upstream", "index", "settings"].map((kind) => `application/vnd.gossamer.${format(name)}.${kind}.v1`);
  const hasPackages = !known && page.artifacts.some((/** @type {Json} */ one) => types.includes(one.artifact_type));
  const hasFiles = known || hasPackages;
  /** @param {Json} artifact */
  const pull = ({ tag, title, artifact_type: type }) => {
    if (known?.file && title) return known.file(parent, title);
    const isImage = !type || /image\.(config|index)|container\.image|manifest\.list/.test(type);
    if (isImage) return `podman pull ${PODMAN_PLAIN}${core.host}/${name}:${tag}`;
    return `oras pull ${ORAS_PLAIN}${core.host}/${name}:${tag}`;
  };
  /** @param {Json} referrer */
  const referrer = ({ digest, artifact_type: type, annotations }) =>
    h("div", { title: Object.entries(annotations).map((pair) => pair.join(": ")).join("\n") }, code(type), " ", short(digest));
  /** @param {Json} one */
  const row = (one) => [
    [h("div", {}, hasFiles && one.title ? one.title : one.tag), h("code", { class: "faint" }, hasFiles && one.title ? one.tag : one.artifact_type)],
    short(one.digest), size(one.bytes), when(one.pushed), one.referrers.map(referrer), copy(pull(one), "Copy command"),
  ];
  const first = page.artifacts[0];
  return [
    h("h1", {}, name),
    hasPackages ? await declared(parent) : (known || first) && command(known ? known.whole(parent, part) : pull(first)),
    table(["Name", "Digest", "Size", "Pushed", "Referrers", "Download"], page.artifacts.map(row), empty("This repository has no tags.")),
    page.next !== null && link(`repositories/${name}?${new URLSearchParams({ after: page.next })}`, "Next page"),
  ];
}
