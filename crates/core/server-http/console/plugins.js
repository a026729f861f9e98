// The plugins that agents run. An administrator adds a bundled one here, and removes one.

import { Refusal, get, put, remove } from "./api.js";
import { isMissing } from "./dialog.js";
import { action, badge, code, empty, h, link, live, omitted, table } from "./dom.js";
import { choice, formButton, titled } from "./forms.js";

/** @import { Content, View } from "./dom.js" */
/** @import { AgentState, PluginResource, PluginSettings, RemovedPlugin, Session } from "./types/openapi.d.ts" */

const PAUSE_MS = 500;

/** An agent lets a plugin finish its requests, and then the cores must see that it has left. */
const LEAVING_MS_MAX = 60_000;

/** @param {AgentState} agent @param {string} plugin */
const mayRun = (agent, plugin) =>
  agent.runs_catalog_plugins &&
  agent.granted_plugins.some((name) => (name.endsWith("*") ? plugin.startsWith(name.slice(0, -1)) : name === plugin));

/** Otherwise the plugin's routes would answer 503, and its events would be kept for it. @param {string} name */
async function forgetOnceGone(name) {
  const deadline = Date.now() + LEAVING_MS_MAX;
  for (;;) {
    try {
      const answer = await remove("plugins/{name}", { name });
      const { unheard } = /** @type {RemovedPlugin} */ (await answer.json());
      if (unheard.length === 0) return;
    } catch (error) {
      if (isMissing(error)) return;
      if (!(error instanceof Refusal && error.status === 409)) throw error;
    }
    if (Date.now() > deadline)
      throw new Error(
        `The agents were told to stop ${name}, but the mesh still has it. Finish with "gossamer plugin remove ${name}".`,
      );
    await new Promise((resume) => setTimeout(resume, PAUSE_MS));
  }
}

/** @param {string} name @param {boolean} isInFile Whether an agent.toml goes on running it. */
const removal = (name, isInFile) =>
  action("Remove", `Stop ${name} on all agents? Its artifacts stay, and its waiting events are dropped.`, async () => {
    await remove("plugin-settings/{name}", { name });
    if (!isInFile) await forgetOnceGone(name);
  });

/** @param {AgentState[]} agents @param {string} plugin @returns {Content[]} */
const states = (agents, plugin) =>
  agents.flatMap((agent) => {
    if (agent.file_plugins.includes(plugin))
      return [h("div", {}, `${agent.name} `, h("span", { class: "badge" }, "from its agent.toml"))];
    const assigned = agent.catalog_plugins.find((one) => one.name === plugin);
    return assigned
      ? [
          h(
            "div",
            { class: "lines" },
            `${agent.name} `,
            badge(assigned.state),
            assigned.reason && ` ${assigned.reason}`,
          ),
        ]
      : [];
  });

/** @param {PluginSettings} settings */
const version = ({ archive }) => archive?.version ?? "bundled";

/** @param {PluginResource | undefined} plugin @returns {Content} */
const versions = (plugin) =>
  plugin && [
    version(plugin.settings),
    plugin.next &&
      h(
        "div",
        {},
        link(
          `rollouts/${plugin.name}`,
          `${version(plugin.next)} ${plugin.next_is_canary ? "as a canary" : "is rolling out"}`,
        ),
      ),
  ];

/** At an open core everybody administers, but only its token may change plugins. @param {Session} session */
const lacksToken = (session) => session.principal === "anonymous" && session.may_administer;

/** Only administrators read settings, since variables may be private. @param {Session} session */
async function read(session) {
  const [{ agents, bundled }, stored] = await Promise.all([
    get("agents"),
    session.may_administer ? get("plugin-settings") : null,
  ]);
  const added = stored?.plugins ?? [];
  const running = agents.flatMap((agent) => [...agent.file_plugins, ...agent.catalog_plugins.map((one) => one.name)]);
  const names = [...new Set([...added.map(({ name }) => name), ...running])].sort();
  return { agents, bundled, added, names };
}

/** @param {Session} session @returns {Promise<Content>} */
async function list(session) {
  const { agents, added, names } = await read(session);
  /** @param {string} name */
  const row = (name) => {
    const plugin = added.find((one) => one.name === name);
    const places = states(agents, name);
    const isInFile = agents.some((agent) => agent.file_plugins.includes(name));
    return [
      name,
      versions(plugin),
      places.length > 0 ? places : "No agent runs it",
      plugin && !lacksToken(session) && removal(name, isInFile),
    ];
  };
  return [
    table(["Plugin", "Version", "Agents", "Next step"], names.map(row), empty("No agent runs a plugin.")),
    agents
      .filter((agent) => agent.reason)
      .map((agent) => omitted(`The plugins of the agent ${agent.node} are not shown: ${agent.reason}.`)),
  ];
}

/** @param {View} view */
export async function plugins(view) {
  const { session } = view;
  const { agents, bundled, names } = await read(session);
  const addable = bundled.filter((name) => !names.includes(name) && agents.some((agent) => mayRun(agent, name)));
  const fields = () =>
    choice(
      "Format",
      { name: "name" },
      addable.map((name) => [name]),
    );
  // With an empty revision, the core refuses a name that is taken.
  const add = formButton("Add a format", "Add", fields, (values) =>
    put("plugin-settings/{name}", { revision: "" }, { name: values.get("name") ?? "" }),
  );
  const mayAdd = session.may_administer && !lacksToken(session) && addable.length > 0;
  return [
    titled("h1", "Plugins", mayAdd && add),
    lacksToken(session) &&
      omitted(
        "A plugin is code that runs on this machine. To add or remove one, ",
        link("login?then=plugins", "log in"),
        " with the content of ",
        code("admin.token"),
        ".",
      ),
    await live(view, () => list(session)),
    agents.some((agent) => agent.runs_catalog_plugins)
      ? omitted("Add a plugin of your own with ", code("gossamer plugin add PATH"), ".")
      : omitted("No agent takes added plugins. One does if its agent.toml has ", code("catalog_plugins = true"), "."),
  ];
}
