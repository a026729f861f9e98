// Calls the core. A login is a token in the tab's storage and never a cookie, so no other site can use it.

/** @import { Json } from "./dom.js" */

const TOKEN = "gossamer-token";
const SIGN_IN = "gossamer-sign-in";

/** The core's address, which may have a path behind a proxy. */
export const core = new URL("..", location.href);

export class Refusal extends Error {
  /** @param {number} status @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** @param {string} path @param {{ method?: string, body?: Json, authorization?: string }} [options] */
export async function send(path, { method = "GET", body, authorization } = {}) {
  const token = sessionStorage.getItem(TOKEN);
  const headers = new Headers({ "gossamer-console": "1" });
  if (authorization ?? token) headers.set("authorization", authorization ?? `Bearer ${token}`);
  if (body) headers.set("content-type", "application/json");
  const answer = await fetch(new URL(path, core), { method, headers, body: body && JSON.stringify(body) }).catch(() => {
    throw new Refusal(0, "The core cannot be reached.");
  });
  if (answer.ok) return answer;
  if (answer.status === 401 && token && !authorization) {
    sessionStorage.removeItem(TOKEN);
    dispatchEvent(new Event("hashchange"));
  }
  const problem = await answer.json().catch(() => ({}));
  throw new Refusal(answer.status, problem.detail ?? problem.error?.message ?? `The core has answered ${answer.status}.`);
}

/** @param {string} path Below /api/v1, unless it begins with `artifacts/`. */
const place = (path) => (path.startsWith("artifacts/") ? path : `api/v1/${path}`);

/** @param {string} path @returns {Promise<Json>} */
export const get = async (path) => (await send(place(path))).json();

/** @param {string} path @param {Json} [body] @returns {Promise<Json>} */
export const post = async (path, body = {}) => (await send(place(path), { method: "POST", body })).json();

/** @param {string} user Empty if the password is a token. @param {string} password */
export async function logIn(user, password) {
  const pair = String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`));
  const authorization = user ? `Basic ${btoa(pair)}` : `Bearer ${password.trim()}`;
  const session = await (await send("api/v1/session", { method: "POST", authorization })).json();
  sessionStorage.setItem(TOKEN, session.token);
}

/** Leaves the page for that of the provider. @param {string} issuer */
export async function beginSignIn(issuer) {
  const { url, state, verifier } = await post("sso/begin", { issuer });
  // The tab's storage belongs to one address, and the provider sends the browser back to the public one.
  const home = new URL("/console/", new URL(url).searchParams.get("redirect_uri") ?? core);
  if (home.origin !== location.origin) throw new Refusal(0, `Single sign-on works only at ${home}. If that is wrong, set the core's public_url.`);
  sessionStorage.setItem(SIGN_IN, JSON.stringify({ issuer, state, verifier, page: location.hash === "#/login" ? "" : location.hash }));
  location.assign(url);
}

/** @param {URLSearchParams} answer The provider's. @returns {Promise<string>} The page at which the sign-in began. */
export async function finishSignIn(answer) {
  const { issuer, state, verifier, page } = JSON.parse(sessionStorage.getItem(SIGN_IN) ?? "{}");
  sessionStorage.removeItem(SIGN_IN);
  if (!state || answer.get("state") !== state) throw new Refusal(0, "This sign-in did not begin in this tab. Try again.");
  if (!answer.has("code")) throw new Refusal(0, `The provider has refused: ${answer.get("error_description") ?? answer.get("error")}`);
  const session = await post("sso/finish", { issuer, verifier, code: answer.get("code"), iss: answer.get("iss") });
  sessionStorage.setItem(TOKEN, session.token);
  return page || "#/";
}

/** The tab forgets the session even if the core cannot end it. */
export async function logOut() {
  try {
    if (sessionStorage.getItem(TOKEN)) await send("api/v1/session", { method: "DELETE" });
  } catch (error) {
    if (!(error instanceof Refusal && error.status === 401)) throw error;
  } finally {
    sessionStorage.removeItem(TOKEN);
  }
}

/** At least one page of the repositories whose names contain the words, unless there are none.
 * @param {string} search @param {number} [offset] @returns {Promise<Json>} */
export async function repositories(search, offset = 0) {
  const page = await get(`browse?${new URLSearchParams({ search, offset: String(offset) })}`);
  return page.repositories.length > 0 || page.next === null ? page : repositories(search, page.next);
}
