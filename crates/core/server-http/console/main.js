// Shows the page that the fragment of the URL names: #/PAGE/REST?QUERY.

import { activity } from "./activity.js";
import { Refusal, get, isOutage, logOut, onLoginElsewhere } from "./api.js";
import { artifact } from "./artifact.js";
import { decisions, trial } from "./decisions.js";
import { empty, failure, h, link, nodes, update } from "./dom.js";
import { events } from "./events.js";
import { affected } from "./guards.js";
import { certificates, doctor } from "./health.js";
import { hasProjects, jobs } from "./jobs.js";
import { login, proceed, signedIn } from "./login.js";
import { mesh, routes } from "./mesh.js";
import { plugins } from "./plugins.js";
import { repositories } from "./repositories.js";
import { mayManage, teamsOf } from "./roles.js";
import { rollouts } from "./rollouts.js";
import { settings } from "./settings.js";
import { teams } from "./teams.js";
import { mayListTokens, tokens } from "./tokens.js";
import { usage } from "./usage.js";
import { account, users } from "./users.js";
import { webhooks } from "./webhooks.js";

/** @import { Content, Json, View } from "./dom.js" */

/** @type {[name: string, title: string, render: (view: View) => Promise<Content>, isForOperators?: true][]} */
const PAGES = [
  ["repositories", "Repositories", repositories],
  ["teams", "Teams", teams],
  ["usage", "Usage", usage],
  ["activity", "Activity", activity],
  ["webhooks", "Webhooks", webhooks],
  ["jobs", "Jobs", jobs],
  ["tokens", "Access tokens", tokens],
  ["users", "Users", users],
  ["account", "Your account", account],
  ["mesh", "Mesh", mesh, true],
  ["plugins", "Plugins", plugins, true],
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

/** Which of the pages that are not about the mesh have something for this user. @param {Json} session @returns {Promise<Json>} */
async function usablePages(session) {
  const [hasJobs, own] = await Promise.all([hasProjects(session), session.may_administer ? [] : teamsOf(session).catch(() => [])]);
  const seesTeams = session.may_observe || own.length > 0;
  return {
    repositories: session.may_browse, teams: seesTeams, usage: seesTeams, activity: seesTeams, jobs: hasJobs, tokens: mayListTokens(session),
    webhooks: session.may_administer || own.some((team) => mayManage(session, team)), users: session.may_observe,
  };
}

/** @param {Json} session @param {string} current @param {Json} usable */
function navigation(session, current, usable) {
  /** @param {typeof PAGES} pages */
  const links = (pages) => pages.map(([name, title]) => h("a", { href: `#/${name}`, "aria-current": name === current && "page" }, title));
  const ofMesh = PAGES.filter(([, , , isForOperators]) => isForOperators);
  const isUnfolded = !matchMedia("(max-width: 50rem)").matches || ofMesh.some(([name]) => name === current);
  const entrance = current ? `login?${new URLSearchParams({ then: location.hash.slice(2) })}` : "login";
  const leave = () => logOut().then(show, async (error) => {
    await show();
    main.prepend(failure(`This browser has forgotten the session, but the core has not ended it: ${error.message}`));
  });
  const isOpen = session.principal === "anonymous" && session.may_administer;
  const user = session.principal === "anonymous"
    ? h("p", { class: "faint" }, isOpen ? "Open to all on this machine" : link(entrance, "Log in"))
    : h("p", { class: "faint" }, link("account", session.principal), " ", h("button", { type: "button", click: leave }, "Log out"));
  return [
    h("strong", {}, h("img", { src: "icon.svg", alt: "", width: 26, height: 26 }), "Gossamer"),
    h("nav", { "aria-label": "Pages" }, links(PAGES.filter(([name]) => usable[name]))),
    (session.may_administer || session.may_observe) &&
      h("details", { open: isUnfolded && "" }, h("summary", {}, "The mesh"), h("nav", { "aria-label": "The mesh" }, links(ofMesh))),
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
  const [current, title, render, isForOperators] = PAGES.find(([known]) => known === (["", "affected", "artifact", "settings"].includes(name) ? "repositories" : name)) ?? [];
  main.setAttribute("aria-busy", "true");
  /** @type {Content} */
  let content;
  let issuers = [];
  try {
    const session = await get("session");
    const usable = await usablePages(session);
    if (signal.aborted) return;
    issuers = session.sso ?? [];
    // Those who only observe are offered no change that would be refused.
    main.classList.toggle("observed", Boolean(isForOperators) && !session.may_administer);
    update(header, navigation(session, current ?? "", usable));
    const view = { rest: decodeURIComponent(rest), query: new URLSearchParams(query), signal, session };
    if (name === "login") content = login(issuers);
    else if (name === "affected") content = await affected(view);
    else if (name === "artifact") content = await artifact(view);
    else if (name === "settings") content = await settings(view);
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
