// A Helm chart repository. The sidecar calls these functions, and does all the rest.
import { createServer } from "node:http";
import { json } from "node:stream/consumers";

/** @typedef {{method: string, path: string}} Request */
/** @typedef {{members: Record<string, {yaml: Record<string, unknown> | null}>}} Body */
/** @typedef {{name: string, package: string, published: string, checksums: {sha256: string}, facts: object}} File */
/** @typedef {{request: Request, body: Body, index: {files: File[]}}} Arguments */
/** @typedef {(call: Arguments) => [status: number, result: unknown]} FormatFunction */

const NAME = /^[A-Za-z0-9][\w.-]*$/;
const PART = "(0|[1-9][0-9]*|[0-9]*[A-Za-z-][0-9A-Za-z-]*)";
const VERSION = new RegExp(`^v?[0-9]+([.][0-9]+){0,2}(?<pre>-${PART}([.]${PART})*)?([+][0-9A-Za-z-]+([.][0-9A-Za-z-]+)*)?$`);

// What the index has of Chart.yaml. One value of another type would make helm reject the whole index.
const TEXTS = ["apiVersion", "name", "version", "appVersion", "kubeVersion", "description", "type", "home", "icon"];
const LISTS = ["keywords", "sources"];
const KEYS = [...TEXTS, ...LISTS, "deprecated"];

/** @type {(key: string, value: unknown) => boolean} */
function hasItsType(key, value) {
  if (LISTS.includes(key)) return Array.isArray(value) && value.every((item) => typeof item === "string");
  return typeof value === (TEXTS.includes(key) ? "string" : "boolean");
}

/**
 * What a request is about.
 * @type {FormatFunction}
 */
function route({ request: { method, path } }) {
  const isChart = path.endsWith(".tgz");
  if (method === "GET" && path === "index.yaml") return [200, { index: {} }];
  if (method === "GET" && isChart) return [200, { file: { name: path, content_type: "application/gzip" } }];
  if ((method === "PUT" && isChart) || (method === "POST" && path === "api/charts")) return [200, "write"];
  return [404, { reason: "a chart repository has index.yaml and NAME-VERSION.tgz" }];
}

/**
 * The files of an upload. The sidecar has validated the archive, and unpacked what plugin.json names.
 * @type {FormatFunction}
 */
function inspect({ request, body }) {
  const [yaml, ...others] = Object.values(body.members).map((member) => member.yaml);
  if (!yaml || others.length) return [400, { reason: "a chart has one directory with a Chart.yaml" }];
  const chart = Object.fromEntries(KEYS.filter((key) => yaml[key] != null).map((key) => [key, yaml[key]]));
  const wrong = Object.keys(chart).find((key) => !hasItsType(key, chart[key]));
  if (wrong) return [400, { reason: `Chart.yaml has a value of the wrong type: ${wrong}` }];
  const version = VERSION.exec(String(chart.version));
  const hasType = ["", "application", "library"].includes(String(chart.type ?? ""));
  if (!version || !hasType || !NAME.test(String(chart.name ?? ""))) {
    return [400, { reason: "Chart.yaml needs a valid name and type, and a semantic version" }];
  }
  const name = `${chart.name}-${chart.version}.tgz`;
  if (request.method === "PUT" && request.path !== name) {
    return [400, { reason: `by its Chart.yaml, this file is ${name}` }];
  }
  const file = {
    name,
    package: chart.name,
    version: chart.version,
    group: version.groups?.pre ? "pre-release" : "", // retention counts each group separately
    description: chart.description,
    facts: chart,
  };
  return [200, { files: [file] }];
}

/**
 * index.yaml, with the highest versions first. JSON is YAML, too.
 * @type {FormatFunction}
 */
function render({ index }) {
  /** @type {Record<string, object[]>} */
  const entries = Object.create(null); // a chart may be called `constructor`
  for (const file of index.files.reverse()) {
    const entry = { ...file.facts, urls: [file.name], digest: file.checksums.sha256, created: file.published };
    (entries[file.package] ??= []).push(entry);
  }
  return [200, [{ content: JSON.stringify({ apiVersion: "v1", entries }), content_type: "application/yaml" }]];
}

/** @type {Record<string, FormatFunction | undefined>} */
const FUNCTIONS = { "/route": route, "/inspect": inspect, "/render": render };

createServer(async (caller, answer) => {
  try {
    const call = /** @type {Arguments} */ (await json(caller));
    const [status, result] = FUNCTIONS[String(caller.url)]?.(call) ?? [501, null]; // 501 asks for the default
    answer.writeHead(status).end(JSON.stringify(result));
  } catch (error) {
    console.error(error);
    answer.writeHead(500).end();
  }
}).listen(process.env.SOCKET ? { path: process.env.SOCKET } : { port: Number(process.env.PORT), host: "127.0.0.1" });
