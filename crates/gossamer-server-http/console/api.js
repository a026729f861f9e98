// Calls the core. A login is a token in the tab's storage and never a cookie, so no other site can use it.

/** @import { Json } from "./dom.js" */

const TOKEN = "gossamer-token";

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
    logOut();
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

export const logOut = () => sessionStorage.removeItem(TOKEN);

/** At least one page of the repositories whose names contain the words, unless there are none.
 * @param {string} search @param {number} [offset] @returns {Promise<Json>} */
export async function repositories(search, offset = 0) {
  const page = await get(`browse?${new URLSearchParams({ search, offset: String(offset) })}`);
  return page.repositories.length > 0 || page.next === null ? page : repositories(search, page.next);
}
