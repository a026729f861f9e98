// Calls a plugin with the user's session, which must reach nothing but that plugin's own paths.

import { Refusal, send } from "./api.js";

/** @import { Json } from "./dom.js" */

/** Its name without `artifacts/PLUGIN/`. @param {Json} repository @returns {string} */
export const ownName = ({ repository }) => repository.split("/").slice(2).join("/");

/** Fills in a declared path. Values keep their slashes, and can add no query or fragment.
 * @param {string} template @param {Json} values */
export const filled = (template, values) =>
  template.replace(/\{(\w+)\}/g, (_, name) => {
    if (!values[name]) throw new Error(`The plugin's call needs a ${name}, and there is none.`);
    return encodeURIComponent(values[name]).replaceAll("%2F", "/");
  });

/** Browsers resolve `..`, also as `%2e%2e`. Some proxies decode again, or end a segment at a backslash or a semicolon.
 * @param {string} path */
function staysBelow(path) {
  if (!/^\/[\w!%&'()*./:=?@~-]*$/.test(path)) return false;
  const decoded = path.split("?")[0].replace(/%(?:25)*([\da-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
  return !/[/\\]\.\.?([/\\;?#]|$)/.test(decoded);
}

/** @param {Json} repository @param {string} method @param {string} path Below /artifacts/PLUGIN. @param {Json} [body] */
export async function callPlugin({ plugin }, method, path, body) {
  if (!staysBelow(path)) throw new Error(`The console does not send ${path}, which could lead out of /artifacts/${plugin}/.`);
  return send(`artifacts/${plugin}${path}`, { method, body });
}

/** One of the calls that formats have in common.
 * @param {Json} repository @param {string} method @param {string} call Empty for the repository itself. @param {Json} [body] @returns {Promise<Json>} */
export async function manage(repository, method, call, body) {
  const answer = await (await callPlugin(repository, method, `/api/v1/repository${/^\w/.test(call) ? "/" : ""}${call}`, body)).json().catch(() => null);
  if (!answer || typeof answer !== "object") throw new Error("The plugin's answer is not a JSON object.");
  return answer;
}

/** Reads one of them. None if the plugin does not have the call, or the repository.
 * @param {Json} repository @param {string} call @param {Record<string, string>} [query] @returns {Promise<Json | null>} */
export function manageIfOffered(repository, call, query) {
  const parameters = String(new URLSearchParams({ repository: repository.repository, ...query })).replaceAll("+", "%20");
  return manage(repository, "GET", `${call}?${parameters}`).catch((error) => {
    if (error instanceof Refusal && [404, 405, 501].includes(error.status)) return null;
    throw error;
  });
}
