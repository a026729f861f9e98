// The formats that have joined, and the names of their repositories.

import { core, get } from "./api.js";

/** @import { Named } from "./types/plugins.d.ts" */

/** What follows a repository's name in the URL that its clients take. @type {Record<string, string>} */
const ENDINGS = {
  pypi: "/simple/",
  cargo: "/index/",
  yum: "/repo",
  ostree: "/repo",
  static: "/file/",
  go: "",
  apt: "",
  nuget: "/v3/index.json",
};

const BY_SYSTEM = "add it to the system's certificates";

/** How each client comes to trust `tls.pem`. @type {Record<string, string>} */
const TRUSTING = {
  "": "copy it to certs.d/HOST/ca.crt of Docker or podman",
  npm: "name it in NODE_EXTRA_CA_CERTS",
  pypi: "name it in PIP_CERT and TWINE_CERT",
  cargo: "name it in CARGO_HTTP_CAINFO",
  maven: "run keytool -importcert -cacerts -file tls.pem",
  yum: "name it as sslcacert",
  ostree: "name it as tls-ca-path",
  gems: "name it in SSL_CERT_FILE",
  helm: "name it with --ca-file",
};

/** @param {Named} repository */
export const trusting = ({ plugin }) => TRUSTING[plugin ?? ""] ?? BY_SYSTEM;

export const formats = async () => (await get("content/formats")).formats;

/** A kind that declares nothing may have any verb. @param {string[] | null | undefined} verbs @param {string} verb */
export const offers = (verbs, verb) => verbs?.includes(verb) ?? true;

/** @param {Named} repository */
export function clientUrl({ repository, plugin }) {
  if (!plugin) return `${core.host}/${repository}`;
  if (plugin === "mirror") return `${core.href}${repository.replace("/mirror/", "/mirror/web/v1/")}/`;
  return `${plugin === "cargo" ? "sparse+" : ""}${core.href}${repository}${ENDINGS[plugin] ?? "/"}`;
}

/** Pages say `npm/shop` for `artifacts/npm/shop`, so that is what people type. @param {string[]} names */
export async function longNames(names) {
  const short = ["*", ...(await formats()).map(({ plugin }) => plugin)];
  return names.map((name) => (short.some((plugin) => name.startsWith(`${plugin}/`)) ? `artifacts/${name}` : name));
}
