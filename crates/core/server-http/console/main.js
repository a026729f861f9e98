// Shows the page that the fragment of the URL names: #/PAGE/REST?QUERY.

import { activity } from "./activity.js";
import { Refusal, get, isOutage, logOut, onLoginElsewhere } from "./api.js";
import { artifact } from "./artifact.js";
import { decisions, trial } from "./decisions.js";
import { deleted } from "./deleted.js";
import { empty, failure, h, link, messageOf, nodes, update } from "./dom.js";
import { events } from "./events.js";
import { guard } from "./guard.js";
import { affected } from "./guards.js";
import { certificates, doctor } from "./health.js";
import { hasProjects, jobs } from "./jobs.js";
import { login, proceed, signedIn } from "./login.js";
import { mesh, routes } from "./mesh.js";
import { plugins } from "./plugins.js";
import { repositories } from "./repositories.js";
import { mayManage } from "./roles.js";
import { rollouts } from "./rollouts.js";
import { searchField } from "./search.js";
import { settings } from "./settings.js";
import { teams } from "./teams.js";
import { mayListTokens, tokens } from "./tokens.js";
import { usage } from "./usage.js";
import { account, users } from "./users.js";
import { webhooks } from "./webhooks.js";

/** @import { Content, View } from "./dom.js" */
/** @import { Session } from "./types/openapi.d.ts" */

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

/** The pages that the menu shows as a part of Repositories. @type {Map<string, (view: View) => Promise<Content>>} */
const OF_REPOSITORIES = new Map(Object.entries({ "": repositories, affected, artifact, deleted, guard, settings }));

const RETRY_MS = 2000;
const RETRY_MS_MAX = 120_000;

const [header, main] = /** @type {HTMLElement[]} */ (["header", "main"].map((tag) => document.querySelector(tag)));
let shown = new AbortController();
let pause = RETRY_MS;

/** Which of the pages that are not about the mesh have something for this user.
 * @param {Session} session @returns {Promise<Record<string, boolean>>} */
async function usablePages(session) {
  const own = Object.keys(session.roles);
  const seesTeams = session.may_administer || session.may_observe || own.length > 0;
  return {
    search: session.may_browse,
    repositories: session.may_browse,
    teams: seesTeams,
    usage: seesTeams,
    activity: seesTeams,
    jobs: await hasProjects(session),
    tokens: mayListTokens(session),
    webhooks: session.may_administer || own.some((team) => mayManage(session, team)),
    users: session.may_observe,
  };
}

/** @param {Session} session @param {string} current @param {Record<string, boolean>} usable */
function navigation(session, current, usable) {
  /** @param {typeof PAGES} pages */
  const links = (pages) =>
    pages.map(([name, title]) => h("a", { href: `#/${name}`, "aria-current": name === current && "page" }, title));
  const ofMesh = PAGES.filter(([, , , isForOperators]) => isForOperators);
  const isUnfolded = !matchMedia("(max-width: 50rem)").matches || ofMesh.some(([name]) => name === current);
  const entrance = current ? `login?${new URLSearchParams({ then: location.hash.slice(2) })}` : "login";
  const leave = () =>
    logOut().then(show, async (error) => {
      await show();
      main.prepend(
        failure(`This browser has forgotten the session, but the core has not ended it: ${messageOf(error)}`),
      );
    });
  const isOpen = session.principal === "anonymous" && session.may_administer;
  const user =
    session.principal === "anonymous"
      ? h("p", { class: "faint" }, isOpen ? "Open to all on this machine" : link(entrance, "Log in"))
      : h(
          "p",
          { class: "faint" },
          link("account", session.principal),
          " ",
          h("button", { type: "button", click: leave }, "Log out"),
        );
  return [
    h("strong", {}, h("img", { src: "icon.svg", alt: "", width: 26, height: 26 }), "Gossamer"),
    usable.search && searchField(),
    h("nav", { "aria-label": "Pages" }, links(PAGES.filter(([name]) => usable[name]))),
    (session.may_administer || session.may_observe) &&
      h(
        "details",
        { open: isUnfolded && "" },
        h("summary", {}, "The mesh"),
        h("nav", { "aria-label": "The mesh" }, links(ofMesh)),
      ),
    h("p", { class: "faint" }, h("a", { href: "manual/docs/README.html", target: "_blank" }, "Manual")),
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
  const [current = "", title, ofMenu, isForOperators] =
    PAGES.find(([known]) => known === (OF_REPOSITORIES.has(name) ? "repositories" : name)) ?? [];
  const render = OF_REPOSITORIES.get(name) ?? ofMenu;
  main.setAttribute("aria-busy", "true");
  /** @type {Content} */
  let content;
  /** @type {Session | undefined} */
  let session;
  /** @type {Promise<Record<string, boolean>> | undefined} */
  let usable;
  let isLogin = name === "login";
  /** @param {Session} user @param {Record<string, boolean>} menu */
  const showMenu = (user, menu) => {
    if (signal.aborted) return;
    update(header, navigation(user, current, { ...menu, search: menu.search && !isLogin }));
    header.classList.toggle("above-search", render === repositories && !rest);
  };
  try {
    session = await get("session");
    if (signal.aborted) return;
    usable = usablePages(session);
    // On the first load there is no page yet that the menu could push aside.
    if (!header.hasChildNodes()) showMenu(session, await usable);
    const view = { rest: decodeURIComponent(rest), query: new URLSearchParams(query), signal, session };
    if (isLogin) content = login(session.sso);
    else if (name === "sso") content = await signedIn(view);
    else content = await (render?.(view) ?? [h("h1", {}, "Not found"), empty("The console has no such page.")]);
    pause = RETRY_MS;
  } catch (error) {
    // A provider's code can be used only once.
    const retries = isOutage(error) && name !== "sso";
    if (retries) retry(signal);
    pause = retries ? Math.min(2 * pause, RETRY_MS_MAX) : RETRY_MS;
    isLogin = error instanceof Refusal && error.status === 401;
    content = isLogin
      ? login(session?.sso ?? [])
      : [h("h1", {}, title), failure(error), retries && empty("This page tries again by itself.")];
  }
  const menu = await usable;
  if (signal.aborted) return;
  // The menu changes together with the page, because on a phone it stands above it.
  if (session && menu) showMenu(session, menu);
  // Those who only observe are offered no change that would be refused.
  main.classList.toggle("observed", Boolean(isForOperators) && !session?.may_administer);
  main.replaceChildren(...nodes(content));
  main.removeAttribute("aria-busy");
  document.title = `${main.querySelector("h1")?.textContent} · Gossamer`;
  // The user may have begun to type a search while the page was loading.
  const isSearching = header.querySelector("input:focus:not(:placeholder-shown)");
  const first = /** @type {HTMLElement} */ (main.querySelector("[autofocus]") ?? main);
  if (!isSearching) first.focus({ preventScroll: true });
  scrollTo(0, 0);
}

addEventListener("hashchange", show);
onLoginElsewhere(proceed);
// A page that the browser has kept for its back button has missed any logout.
addEventListener("pageshow", ({ persisted }) => persisted && show());
show();
