// Calls a plugin with the user's session, which must reach nothing but that plugin's own paths.

import { Refusal, send } from "./api.js";

/** @import { Named } from "./types/plugins.d.ts" */

/** Its name without `artifacts/PLUGIN/`. @param {Named} repository */
export const ownName = ({ repository }) => repository.split("/").slice(2).join("/");

/** Fills in a declared path. Values keep their slashes, and can add no query or fragment.
 * @param {string} template @param {Record<string, string | null | undefined>} values */
export const filled = (template, values) =>
  template.replace(/\{(\w+)\}/g, (_, name) => {
    const value = values[name];
    if (!value) throw new Error(`The plugin's call needs a ${name}, and there is none.`);
    return encodeURIComponent(value).replaceAll("%2F", "/");
  });

/** Browsers resolve `..`, also as `%2e%2e`. Some proxies decode again, or end a segment at a backslash or a semicolon.
 * @param {string} path */
function staysBelow(path) {
  if (!/^\/[\w!%&'()*./:=?@~-]*$/.test(path)) return false;
  const decoded = path
    .split("?")[0]
    .replace(/%(?:25)*([\da-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
  return !/[/\\]\.\.?([/\\;?#]|$)/.test(decoded);
}

/** The path relative to the core's address. Throws if it could lead to anything but the plugin.
 * @param {Pick<Named, "plugin">} repository @param {string} path Below /artifacts/PLUGIN. */
export function pluginPath({ plugin }, path) {
  if (!staysBelow(path))
    throw new Error(`The console does not send ${path}, which could lead out of /artifacts/${plugin}/.`);
  return `artifacts/${plugin}${path}`;
}

/**
 * @param {Pick<Named, "plugin">} repository
 * @param {string} method
 * @param {string} path Below /artifacts/PLUGIN.
 * @param {object} [body]
 */
export const callPlugin = async (repository, method, path, body) =>
  send(pluginPath(repository, path), { method, body });

/**
 * One of the calls that formats have in common. Its answer is an object, whose type is in types/plugins.d.ts.
 * @param {Named} repository
 * @param {string} method
 * @param {string} call Empty for the repository itself.
 * @param {object} [body]
 * @returns {Promise<unknown>}
 */
export async function manage(repository, method, call, body) {
  const path = `/api/v1/repository${/^\w/.test(call) ? "/" : ""}${call}`;
  const response = await callPlugin(repository, method, path, body);
  /** @type {unknown} */
  const answer = await response.json().catch(() => null);
  if (!answer || typeof answer !== "object") throw new Error("The plugin's answer is not a JSON object.");
  return answer;
}

/** The query of such a call. @param {Named} repository @param {Record<string, string>} [more] */
export const queryFor = ({ repository }, more) =>
  String(new URLSearchParams({ repository, ...more })).replaceAll("+", "%20");

/** Reads one of them. Null if the plugin does not have the call, or the repository.
 * @param {Named} repository @param {string} call @param {Record<string, string>} [query] @returns {Promise<unknown>} */
export function manageIfOffered(repository, call, query) {
  return manage(repository, "GET", `${call}?${queryFor(repository, query)}`).catch((error) => {
    if (error instanceof Refusal && [404, 405, 501].includes(error.status)) return null;
    throw error;
  });
}
