// Shows the page that the fragment of the URL names: #/PAGE/REST?QUERY.

import { Refusal, get, logIn, logOut } from "./api.js";
import { decisions, trial } from "./decisions.js";
import { empty, failure, field, form, h, link, nodes } from "./dom.js";
import { events } from "./events.js";
import { certificates, doctor } from "./health.js";
import { jobs } from "./jobs.js";
import { mesh, routes } from "./mesh.js";
import { repositories } from "./repositories.js";
import { rollouts } from "./rollouts.js";

/** @import { Content, Json, View } from "./dom.js" */

/** @type {[name: string, title: string, render: (view: View) => Promise<Content>, isForOperators?: true][]} */
const PAGES = [
  ["repositories", "Repositories", repositories],
  ["jobs", "Jobs", jobs],
  ["mesh", "Mesh", mesh, true],
  ["routes", "Routes", routes, true],
  ["decisions", "Decisions", decisions, true],
  ["try", "Try a request", trial, true],
  ["rollouts", "Rollouts", rollouts, true],
  ["events", "Events", events, true],
  ["certificates", "Certificates", certificates, true],
  ["doctor", "Doctor", doctor, true],
];

const [header, main] = /** @type {HTMLElement[]} */ (["header", "main"].map((tag) => document.querySelector(tag)));
let shown = new AbortController();

/** @param {Json} session @param {string} current */
function navigation(session, current) {
  const pages = PAGES.filter(([, , , isForOperators]) => session.may_administer || !isForOperators);
  const leave = () => {
    logOut();
    show();
  };
  const isOpen = session.principal === "anonymous" && session.may_administer;
  const user = session.principal === "anonymous"
    ? h("p", { class: "faint" }, isOpen ? "Open to all on this machine" : link("login", "Log in"))
    : h("p", { class: "faint" }, session.principal, " ", h("button", { type: "button", click: leave }, "Log out"));
  return [
    h("strong", {}, h("img", { src: "icon.svg", alt: "", width: 26, height: 26 }), "Gossamer"),
    h("nav", { "aria-label": "Pages" }, pages.map(([name, title]) => h("a", { href: `#/${name}`, "aria-current": name === current && "page" }, title))),
    user,
  ];
}

function login() {
  const said = h("div");
  /** @param {URLSearchParams} values */
  const send = (values) =>
    logIn(values.get("user") ?? "", values.get("password") ?? "").then(
      () => (location.hash === "#/login" ? location.replace("#/") : show()),
      (error) => said.replaceChildren(failure(error)),
    );
  return [
    h("h1", {}, "Log in"),
    form({ class: "login" }, send,
      field("User (empty for a token)", { name: "user", autocomplete: "username", autofocus: "" }),
      field("Password or token", { name: "password", type: "password", autocomplete: "current-password", required: "" }),
      h("button", { type: "submit" }, "Log in"), said),
  ];
}

async function show() {
  shown.abort();
  const { signal } = (shown = new AbortController());
  const [, name, rest, query] = location.hash.match(/^#?\/?([^/?]*)\/?([^?]*)\??(.*)$/) ?? [];
  const [current, title, render] = PAGES.find(([known]) => known === (name || "repositories")) ?? [];
  main.setAttribute("aria-busy", "true");
  /** @type {Content} */
  let content;
  try {
    const session = await get("session");
    if (signal.aborted) return;
    header.replaceChildren(...navigation(session, current ?? ""));
    const view = { rest: decodeURIComponent(rest), query: new URLSearchParams(query), signal, session };
    content = name === "login" ? login() : await (render?.(view) ?? [h("h1", {}, "Not found"), empty("The console has no such page.")]);
  } catch (error) {
    content = error instanceof Refusal && error.status === 401 ? login() : [h("h1", {}, title), failure(error)];
  }
  if (signal.aborted) return;
  main.replaceChildren(...nodes(content));
  main.removeAttribute("aria-busy");
  document.title = `${main.querySelector("h1")?.textContent} · Gossamer`;
  /** @type {HTMLElement} */ (main.querySelector("[autofocus]") ?? main).focus({ preventScroll: true });
  scrollTo(0, 0);
}

addEventListener("hashchange", show);
show();
