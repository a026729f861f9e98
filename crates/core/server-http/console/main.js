// Shows the page that the fragment of the URL names: #/PAGE/REST?QUERY.

import { Refusal, get, isOutage, logOut, onLoginElsewhere } from "./api.js";
import { artifact } from "./artifact.js";
import { decisions, trial } from "./decisions.js";
import { empty, failure, h, link, nodes, update } from "./dom.js";
import { events } from "./events.js";
import { certificates, doctor } from "./health.js";
import { hasProjects, jobs } from "./jobs.js";
import { login, proceed, signedIn } from "./login.js";
import { mesh, routes } from "./mesh.js";
import { repositories } from "./repositories.js";
import { rollouts } from "./rollouts.js";
import { mayListTokens, tokens } from "./tokens.js";

/** @import { Content, Json, View } from "./dom.js" */

/** @type {[name: string, title: string, render: (view: View) => Promise<Content>, isForOperators?: true][]} */
const PAGES = [
  ["repositories", "Repositories", repositories],
  ["jobs", "Jobs", jobs],
  ["tokens", "Access tokens", tokens],
  ["mesh", "Mesh", mesh, true],
  ["routes", "Routes", routes, true],
  ["decisions", "Decisions", decisions, true],
  ["try", "Try a request", trial, true],
  ["rollouts", "Rollouts", rollouts, true],
  ["events", "Events", events, true],
  ["certificates", "Certificates", certificates, true],
  ["doctor", "Doctor", doctor, true],
];

const RETRY_MS = 2000;
const RETRY_MS_MAX = 120_000;

const [header, main] = /** @type {HTMLElement[]} */ (["header", "main"].map((tag) => document.querySelector(tag)));
let shown = new AbortController();
let pause = RETRY_MS;

/** Whether a page that is not only for operators can show this user anything.
 * @param {Json} session @param {string} name @param {boolean} hasJobs */
const isUsable = (session, name, hasJobs) => ({ repositories: session.may_browse, jobs: hasJobs, tokens: mayListTokens(session) })[name] ?? true;

/** @param {Json} session @param {string} current @param {boolean} hasJobs */
function navigation(session, current, hasJobs) {
  const pages = PAGES.filter(([, , , isForOperators]) => session.may_administer || session.may_observe || !isForOperators);
  const usable = pages.filter(([name]) => isUsable(session, name, hasJobs));
  const entrance = current ? `login?${new URLSearchParams({ then: location.hash.slice(2) })}` : "login";
  const leave = () => logOut().then(show, async (error) => {
    await show();
    main.prepend(failure(`This browser has forgotten the session, but the core has not ended it: ${error.message}`));
  });
  const isOpen = session.principal === "anonymous" && session.may_administer;
  const user = session.principal === "anonymous"
    ? h("p", { class: "faint" }, isOpen ? "Open to all on this machine" : link(entrance, "Log in"))
    : h("p", { class: "faint" }, session.principal, " ", h("button", { type: "button", click: leave }, "Log out"));
  return [
    h("strong", {}, h("img", { src: "icon.svg", alt: "", width: 26, height: 26 }), "Gossamer"),
    h("nav", { "aria-label": "Pages" }, usable.map(([name, title]) => h("a", { href: `#/${name}`, "aria-current": name === current && "page" }, title))),
    user,
  ];
}

/** @param {AbortSignal} signal */
function retry(signal) {
  setTimeout(() => signal.aborted || (document.hidden ? retry(signal) : show()), pause);
}

async function show() {
  shown.abort();
  const { signal } = (shown = new AbortController());
  const [, name, rest, query] = location.hash.match(/^#?\/?([^/?]*)\/?([^?]*)\??(.*)$/) ?? [];
  const [current, title, render, isForOperators] = PAGES.find(([known]) => known === (["", "artifact"].includes(name) ? "repositories" : name)) ?? [];
  main.setAttribute("aria-busy", "true");
  /** @type {Content} */
  let content;
  let issuers = [];
  try {
    const session = await get("session");
    const hasJobs = await hasProjects(session);
    if (signal.aborted) return;
    issuers = session.sso ?? [];
    // Those who only observe are offered no change that would be refused.
    main.classList.toggle("observed", Boolean(isForOperators) && !session.may_administer);
    update(header, navigation(session, current ?? "", hasJobs));
    const view = { rest: decodeURIComponent(rest), query: new URLSearchParams(query), signal, session };
    if (name === "login") content = login(issuers);
    else if (name === "artifact") content = await artifact(view);
    else if (name === "sso") content = await signedIn(view);
    else content = await (render?.(view) ?? [h("h1", {}, "Not found"), empty("The console has no such page.")]);
    pause = RETRY_MS;
  } catch (error) {
    // A provider's code can be used only once.
    const retries = isOutage(error) && name !== "sso";
    if (retries) retry(signal);
    pause = retries ? Math.min(2 * pause, RETRY_MS_MAX) : RETRY_MS;
    content = error instanceof Refusal && error.status === 401 ? login(issuers) : [h("h1", {}, title), failure(error), retries && empty("This page tries again by itself.")];
  }
  if (signal.aborted) return;
  main.replaceChildren(...nodes(content));
  main.removeAttribute("aria-busy");
  document.title = `${main.querySelector("h1")?.textContent} · Gossamer`;
  /** @type {HTMLElement} */ (main.querySelector("[autofocus]") ?? main).focus({ preventScroll: true });
  scrollTo(0, 0);
}

addEventListener("hashchange", show);
onLoginElsewhere(proceed);
// A page that the browser has kept for its back button has missed any logout.
addEventListener("pageshow", ({ persisted }) => persisted && show());
show();
