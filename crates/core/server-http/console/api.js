// Calls the core. A login is a token in the origin's storage, which all tabs share, and never a cookie, so no other site can use it.

/** @import { Json } from "./dom.js" */

/** Of the reason for which a provider refuses a sign-in. */
const REASON_CHARS_MAX = 400;

const SIGN_IN = "gossamer-sign-in";

/** The core's address, which may have a path behind a proxy. */
export const core = new URL("..", location.href);

/** Cores behind one proxy may share an origin. */
const TOKEN = `gossamer-token:${core.pathname}`;

/** The latest answers by path, the one that was used last at the end. @type {Map<string, { etag: string, text: string }>} */
const answers = new Map();
const ANSWERS_MAX = 32;

export class Refusal extends Error {
  /** What a group says of its members. @type {string | null} */
  members = null;

  /** What to branch on, if the status does not say enough. @type {string | null} */
  code = null;

  /** @param {number} status @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** What a browser, a proxy or the core says while something restarts or is busy. @param {unknown} error */
export const isOutage = (error) => error instanceof Refusal && [0, 502, 503, 504].includes(error.status);

/** Calls back when another tab has logged in or out. @param {() => void} changed */
export const onLoginElsewhere = (changed) => addEventListener("storage", ({ key }) => (key === TOKEN || key === null) && changed());

/** Leaves a newer login alone, which another tab may have made meanwhile. @param {string | null} token */
function forget(token) {
  if (localStorage.getItem(TOKEN) === token) localStorage.removeItem(TOKEN);
  answers.clear();
}

/** With `etag`, the answer may be 304. An empty `authorization` sends no login.
 * @param {string} path @param {{ method?: string, body?: Json, authorization?: string, etag?: string }} [options] */
export async function send(path, { method = "GET", body, authorization, etag } = {}) {
  const token = localStorage.getItem(TOKEN);
  const headers = new Headers({ "gossamer-console": "1" });
  if (authorization ?? token) headers.set("authorization", authorization ?? `Bearer ${token}`);
  if (body) headers.set("content-type", "application/json");
  if (etag) headers.set("if-none-match", etag);
  // A browser would repeat the method and the session at any path of the core to which a plugin redirects it.
  const redirect = path.startsWith("api/") ? "follow" : "manual";
  // What a user has read must not stay on the browser's disk.
  const answer = await fetch(new URL(path, core), { method, headers, redirect, cache: "no-store", body: body && JSON.stringify(body) }).catch(() => {
    throw new Refusal(0, "The core cannot be reached.");
  });
  if (answer.ok || (etag && answer.status === 304)) return answer;
  if (answer.status === 401 && token && authorization === undefined) {
    if (path.startsWith("api/")) {
      forget(token);
      dispatchEvent(new Event("hashchange"));
    } else {
      // That may be a plugin's word, which must not log all tabs out.
      await send("api/v1/session");
    }
  }
  const problem = await answer.json().catch(() => ({}));
  const status = answer.type === "opaqueredirect" ? "with a redirect" : answer.status;
  const refusal = new Refusal(answer.status, problem.detail ?? problem.error?.message ?? problem.errors?.[0]?.message ?? `The core has answered ${status}.`);
  refusal.members = answer.headers.get("gossamer-members");
  refusal.code = answer.headers.get("gossamer-code");
  throw refusal;
}

/** @param {string} path Below /api/v1, unless it begins with `artifacts/`. */
const place = (path) => (path.startsWith("artifacts/") ? path : `api/v1/${path}`);

/** Always asks the core, which sends no body if its answer is the same as before. @param {string} path @returns {Promise<Json>} */
export async function get(path) {
  const known = answers.get(path);
  const answer = await send(place(path), { etag: known?.etag });
  const text = known && answer.status === 304 ? known.text : await answer.text();
  const etag = answer.headers.get("etag");
  answers.delete(path);
  if (etag) answers.set(path, { etag, text });
  if (answers.size > ANSWERS_MAX) answers.delete([...answers.keys()][0]);
  return JSON.parse(text);
}

/** @param {string} path @param {Json} [body] @returns {Promise<Json>} */
export const post = async (path, body = {}) => (await send(place(path), { method: "POST", body })).json();

/** @param {string} path @param {Json} body @returns {Promise<Json>} */
export const put = async (path, body) => (await send(place(path), { method: "PUT", body })).json();

/** @param {string} path */
export const remove = (path) => send(place(path), { method: "DELETE" });

/** That ends the session, so a new one is begun. @param {string} name @param {string} password @param {string} next */
export async function changePassword(name, password, next) {
  await send("api/v1/password", { method: "POST", body: { name, password, new_password: next }, authorization: "" });
  await logIn(name, next);
}

/** @param {string} user Empty if the password is a token. @param {string} password */
export async function logIn(user, password) {
  const pair = String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`));
  const authorization = user ? `Basic ${btoa(pair)}` : `Bearer ${password.trim()}`;
  const session = await (await send("api/v1/session", { method: "POST", authorization })).json();
  localStorage.setItem(TOKEN, session.token);
}

/** Leaves the page for that of the provider. @param {string} issuer @param {string} page To return to. */
export async function beginSignIn(issuer, page) {
  const { url, state, verifier } = await post("sso/begin", { issuer });
  // The tab's storage belongs to one address, and the provider sends the browser back to the public one.
  const home = new URL("/console/", new URL(url).searchParams.get("redirect_uri") ?? core);
  if (home.origin !== location.origin) throw new Refusal(0, `Single sign-on works only at ${home}. If that is wrong, set the core's public_url.`);
  sessionStorage.setItem(SIGN_IN, JSON.stringify({ issuer, state, verifier, page }));
  location.assign(url);
}

/** @param {URLSearchParams} answer The provider's. @returns {Promise<string>} The page at which the sign-in began. */
export async function finishSignIn(answer) {
  const { issuer, state, verifier, page } = JSON.parse(sessionStorage.getItem(SIGN_IN) ?? "{}");
  sessionStorage.removeItem(SIGN_IN);
  if (!state || answer.get("state") !== state) throw new Refusal(0, "This sign-in did not begin in this tab. Try again.");
  if (!answer.has("code")) {
    const reason = [answer.get("error"), answer.get("error_description")].filter(Boolean).join(": ");
    throw new Refusal(0, `The provider has refused: ${reason.slice(0, REASON_CHARS_MAX)}`);
  }
  const session = await post("sso/finish", { issuer, verifier, code: answer.get("code"), iss: answer.get("iss") });
  localStorage.setItem(TOKEN, session.token);
  return page || "#/";
}

/** The browser forgets the session even if the core cannot end it. */
export async function logOut() {
  const token = localStorage.getItem(TOKEN);
  try {
    if (token) await send("api/v1/session", { method: "DELETE" });
  } catch (error) {
    if (!(error instanceof Refusal && error.status === 401)) throw error;
  } finally {
    forget(token);
  }
}

/** At least one page of the repositories whose names contain the words, unless there are none.
 * @param {string} search @param {number} [offset] @returns {Promise<Json>} */
export async function repositories(search, offset = 0) {
  const page = await get(`browse?${new URLSearchParams({ search, offset: String(offset) })}`);
  return page.repositories.length > 0 || page.next === null ? page : repositories(search, page.next);
}
