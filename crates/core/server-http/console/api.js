// Calls the core. A login is a token in the origin's storage, which all tabs share, and never a cookie, so no other site can use it.

/** @import { Answer, Arguments, Body, Call, Parameters } from "./types/calls.d.ts" */
/** @import { Session } from "./types/openapi.d.ts" */

/** Of the reason for which a provider refuses a sign-in. */
const REASON_CHARS_MAX = 400;

/** Of a refusal in plain text. */
const TEXT_CHARS_MAX = 1000;

const SIGN_IN = "gossamer-sign-in";

/** The core's address, which may have a path behind a proxy. */
export const core = new URL("..", location.href);

/** Cores behind one proxy may share an origin. */
const TOKEN = `gossamer-token:${core.pathname}`;

/**
 * The latest answers by path, the one that was used last at the end.
 * @type {Map<string, { etag: string, text: string }>}
 */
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
export const onLoginElsewhere = (changed) =>
  addEventListener("storage", ({ key }) => (key === TOKEN || key === null) && changed());

/** Leaves a newer login alone, which another tab may have made meanwhile. @param {string | null} token */
function forget(token) {
  if (localStorage.getItem(TOKEN) === token) localStorage.removeItem(TOKEN);
  answers.clear();
}

/** @param {string | undefined} authorization */
function headersWith(authorization) {
  const headers = new Headers({ "gossamer-console": "1" });
  if (authorization) headers.set("authorization", authorization);
  return headers;
}

/** @param {string | null} token */
const bearer = (token) => (token ? `Bearer ${token}` : undefined);

/** For a request that `send` cannot make, such as an upload that shows its progress. */
export const loginHeaders = () => headersWith(bearer(localStorage.getItem(TOKEN)));

/** The core, the registry and plugins each have their own form of errors. @param {Response} answer */
export async function refusalIn(answer) {
  const isText = answer.headers.get("content-type")?.startsWith("text/plain");
  const text = isText
    ? await answer
        .clone()
        .text()
        .catch(() => "")
    : "";
  /**
   * @type {{ detail?: string, error?: { message?: string } | string, errors?: { message?: string, detail?: string }[]
   * }}
   */
  const problem = (await answer.json().catch(() => null)) ?? {};
  const isRedirect = answer.type === "opaqueredirect" || (answer.status >= 300 && answer.status < 400);
  const status = isRedirect ? "with a redirect" : answer.status;
  const ofPlugin = typeof problem.error === "string" ? problem.error : problem.error?.message;
  const ofRegistry = problem.errors?.[0]?.message ?? problem.errors?.[0]?.detail;
  const refusal = new Refusal(
    answer.status,
    problem.detail ??
      ofPlugin ??
      ofRegistry ??
      (text.trim().slice(0, TEXT_CHARS_MAX) || `The core has answered ${status}.`),
  );
  refusal.members = answer.headers.get("gossamer-members");
  refusal.code = answer.headers.get("gossamer-code");
  return refusal;
}

/**
 * With `etag`, the answer may be 304. An empty `authorization` sends no login.
 * @param {string} path Relative to the core's address.
 * @param {{ method?: string, body?: unknown, authorization?: string, etag?: string }} [options]
 * @returns {Promise<Response>}
 */
export async function send(path, { method = "GET", body, authorization, etag } = {}) {
  const token = localStorage.getItem(TOKEN);
  const headers = headersWith(authorization ?? bearer(token));
  if (body) headers.set("content-type", "application/json");
  if (etag) headers.set("if-none-match", etag);
  // A browser would repeat the method and the session at any path of the core to which a plugin redirects it.
  const redirect = path.startsWith("api/") ? "follow" : "manual";
  // What a user has read must not stay on the browser's disk.
  const cache = "no-store";
  const text = body ? JSON.stringify(body) : undefined;
  const answer = await fetch(new URL(path, core), { method, headers, redirect, cache, body: text }).catch(() => {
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
  throw await refusalIn(answer);
}

/** Parameters that the path has no variable for are its query. @param {string} call @param {unknown} parameters */
function pathOf(call, parameters) {
  const given = Object.entries(parameters ?? {}).filter(([, value]) => value !== undefined && value !== null);
  const query = new URLSearchParams(given.map(([name, value]) => [name, String(value)]));
  const path = call.replace(/\{(\w+)\}/g, (_, name) => {
    const value = query.get(name) ?? "";
    query.delete(name);
    return encodeURIComponent(value);
  });
  return `api/v1/${path}${query.size > 0 ? `?${query}` : ""}`;
}

/**
 * Always asks the core, which sends no body if its answer is the same as before.
 * @param {string} path Relative to the core's address.
 * @returns {Promise<unknown>}
 */
export async function getJson(path) {
  const known = answers.get(path);
  const answer = await send(path, { etag: known?.etag });
  const text = known && answer.status === 304 ? known.text : await answer.text();
  const etag = answer.headers.get("etag");
  answers.delete(path);
  if (etag) answers.set(path, { etag, text });
  if (answers.size > ANSWERS_MAX) answers.delete([...answers.keys()][0]);
  return JSON.parse(text);
}

/**
 * @template {Call<"get">} C
 * @param {C} call Such as `teams/{name}`.
 * @param {Arguments<C, "get">} parameters
 */
export const get = (call, ...parameters) =>
  /** @type {Promise<Answer<C, "get">>} */ (getJson(pathOf(call, parameters[0])));

/**
 * @template {Call<"post">} C
 * @param {C} call
 * @param {Body<C, "post">} body
 * @param {Arguments<C, "post">} parameters
 * @returns {Promise<Answer<C, "post">>}
 */
export const post = async (call, body, ...parameters) =>
  (await send(pathOf(call, parameters[0]), { method: "POST", body })).json();

/**
 * @template {Call<"put">} C
 * @param {C} call
 * @param {Body<C, "put">} body
 * @param {Parameters<C, "put">} parameters
 * @returns {Promise<Answer<C, "put">>}
 */
export const put = async (call, body, parameters) =>
  (await send(pathOf(call, parameters), { method: "PUT", body })).json();

/**
 * @template {Call<"delete">} C
 * @param {C} call
 * @param {Parameters<C, "delete">} parameters
 */
export const remove = (call, parameters) => send(pathOf(call, parameters), { method: "DELETE" });

/** That ends the session, so a new one is begun. @param {string} name @param {string} password @param {string} next */
export async function changePassword(name, password, next) {
  await send("api/v1/password", { method: "POST", body: { name, password, new_password: next }, authorization: "" });
  await logIn(name, next);
}

/** @param {string} user Empty if the password is a token. @param {string} password */
export async function logIn(user, password) {
  const pair = String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`));
  const authorization = user ? `Basic ${btoa(pair)}` : `Bearer ${password.trim()}`;
  /** @type {Session} */
  const session = await (await send("api/v1/session", { method: "POST", authorization })).json();
  localStorage.setItem(TOKEN, session.token ?? "");
}

/** Leaves the page for that of the provider. @param {string} issuer @param {string} page To return to. */
export async function beginSignIn(issuer, page) {
  const { url, state, verifier } = await post("sso/begin", { issuer });
  // The tab's storage belongs to one address, and the provider sends the browser back to the public one.
  const home = new URL("/console/", new URL(url).searchParams.get("redirect_uri") ?? core);
  if (home.origin !== location.origin)
    throw new Refusal(0, `Single sign-on works only at ${home}. If that is wrong, set the core's public_url.`);
  sessionStorage.setItem(SIGN_IN, JSON.stringify({ issuer, state, verifier, page }));
  location.assign(url);
}

/** @param {URLSearchParams} answer The provider's. @returns {Promise<string>} The page at which the sign-in began. */
export async function finishSignIn(answer) {
  /** @type {{ issuer: string, state?: string, verifier: string, page: string }} */
  const { issuer, state, verifier, page } = JSON.parse(sessionStorage.getItem(SIGN_IN) ?? "{}");
  sessionStorage.removeItem(SIGN_IN);
  if (!state || answer.get("state") !== state)
    throw new Refusal(0, "This sign-in did not begin in this tab. Try again.");
  const code = answer.get("code");
  if (code === null) {
    const reason = [answer.get("error"), answer.get("error_description")].filter(Boolean).join(": ");
    throw new Refusal(0, `The provider has refused: ${reason.slice(0, REASON_CHARS_MAX)}`);
  }
  const session = await post("sso/finish", { issuer, verifier, code, iss: answer.get("iss") });
  localStorage.setItem(TOKEN, session.token ?? "");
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
