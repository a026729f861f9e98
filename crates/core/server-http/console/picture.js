// The mesh as a picture: the cores, and a line to each group of members. It is laid out as text is, so nothing overlaps or shrinks.

import { get } from "./api.js";
import { card, h, link, omitted, short, svg } from "./dom.js";
import { backlog, isStuck } from "./events.js";

/** @import { Content } from "./dom.js" */
/** @import { CoreTraffic, Member, Subscriber } from "./types/openapi.d.ts" */
/** @typedef {{ requests: number, failures: number }} Rate In a second. */
/** @typedef {"traffic" | "backlog"} Subject */

/** Rates are the mean of about this time. */
const WINDOW_MS = 10_000;

/** How long the picture waits for traffic and backlog, so that they do not move what is below it when they come. */
const WAIT_MS = 100;

const NUMBER = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 2 });

/** Traffic and backlog. Their calls wait for nodes that are gone and for the catalog, so the picture waits only briefly. */
export class Load {
  /** @type {{ at: number, cores: CoreTraffic[], unheard: string[] }[]} */
  samples = [];
  /** @type {Subscriber[]} */
  subscribers = [];
  /** Why the traffic or the backlog is not known. @type {Map<Subject, string>} */
  errors = new Map();
  /** @type {Set<Subject>} */
  #pending = new Set();

  /** An answer that comes after this has returned is kept for the next picture. */
  async renew() {
    const answers = Promise.all([
      this.#ask("traffic", () => this.#readTraffic()),
      this.#ask("backlog", () => this.#readBacklog()),
    ]);
    await Promise.race([answers, new Promise((resolve) => setTimeout(resolve, WAIT_MS))]);
  }

  async #readTraffic() {
    const at = performance.now();
    const { cores, unheard } = await get("traffic");
    const recent = this.samples.filter(
      (sample, index) => at - sample.at < WINDOW_MS || index === this.samples.length - 1,
    );
    this.samples = [...recent, { at, cores, unheard }];
  }

  async #readBacklog() {
    this.subscribers = (await get("events/lanes")).subscribers;
  }

  /** @param {Subject} subject @param {() => Promise<void>} read */
  async #ask(subject, read) {
    if (this.#pending.has(subject)) return;
    this.#pending.add(subject);
    try {
      await read();
      this.errors.delete(subject);
    } catch (error) {
      // Old numbers must not pass for current ones.
      if (subject === "traffic") this.samples = [];
      else this.subscribers = [];
      this.errors.set(subject, error instanceof Error ? error.message : String(error));
    }
    this.#pending.delete(subject);
  }

  /** Of all cores, once there are two samples. @param {(core: CoreTraffic) => Rate | undefined} count @returns {Rate | undefined} */
  rate(count) {
    if (this.samples.length < 2) return undefined;
    const [first, last] = [this.samples[0], this.samples[this.samples.length - 1]];
    /** @param {keyof Rate} what */
    const growth = (what) =>
      last.cores.reduce((sum, core) => {
        const before = count(first.cores.find(({ node }) => node === core.node) ?? core)?.[what] ?? 0;
        const now = count(core)?.[what] ?? 0;
        // A core that has restarted counts from zero.
        return sum + (now < before ? now : now - before);
      }, 0);
    const seconds = (last.at - first.at) / 1000;
    return { requests: growth("requests") / seconds, failures: growth("failures") / seconds };
  }
}

/** @param {Member} member */
export const roleOf = (member) => member.role ?? "joining";

/** @param {Member} member */
function dot({ node, address, state, leaving }) {
  const tone = state !== "alive" ? "bad" : leaving ? "warn" : "good";
  return svg(
    "svg",
    { viewBox: "0 0 16 16", class: "dot", "aria-hidden": "true" },
    svg(
      "circle",
      { cx: 8, cy: 8, r: 7, class: tone },
      svg("title", {}, `${node} at ${address}: ${leaving ? "leaving" : state}`),
    ),
  );
}

/** @param {string} tone @param {Content} text */
const mark = (tone, text) => [" ", h("span", { class: `badge ${tone}` }, text)];

/** @param {string} name @param {Member[]} members @param {Rate | undefined} rate @param {Content} more */
function group(name, members, rate, more) {
  const versions = [...new Set(members.map((member) => member.version))].sort((a, b) =>
    (a ?? "").localeCompare(b ?? "", "en", { numeric: true }),
  );
  const suspects = members.filter((member) => member.state !== "alive").length;
  return card(
    "",
    h("strong", {}, name),
    members.length > 1 && ` × ${members.length}`,
    suspects > 0 && mark("bad", `${suspects} suspect`),
    rate && rate.failures > 0 && mark("bad", `${NUMBER.format(rate.failures)}/s fail`),
    more,
    versions.map((version) =>
      h("div", { class: "faint" }, members.filter((member) => member.version === version).map(dot), " ", version),
    ),
  );
}

/** @param {Rate | undefined} rate */
function edge(rate) {
  const width = Math.min(12, 2 + 2.5 * Math.log10(1 + (rate?.requests ?? 0))).toFixed(1);
  const tone = rate?.failures ? "bad" : rate?.requests ? "busy" : "";
  return h(
    "div",
    { class: `edge ${tone}` },
    h("span", {}, rate && `${NUMBER.format(rate.requests)}/s`),
    svg(
      "svg",
      { height: 12, "aria-hidden": "true" },
      svg("line", { x1: 0, x2: "100%", y1: 6, y2: 6, "stroke-width": width }),
    ),
  );
}

/** @param {Subscriber} subscriber */
const behind = (subscriber) => [
  (backlog(subscriber) > 0 || isStuck(subscriber)) &&
    mark(
      isStuck(subscriber) ? "bad" : "warn",
      link("events", `${NUMBER.format(backlog(subscriber))} behind${isStuck(subscriber) ? ", stuck" : ""}`),
    ),
  subscriber.dead > 0 && mark("bad", link("events", `${subscriber.dead} dead`)),
];

/** @param {Member[]} members @param {Load} load */
export function picture(members, load) {
  const having = (/** @type {string} */ role) => members.filter((member) => roleOf(member) === role);
  const rateOf = (/** @type {string} */ plugin) => load.rate((core) => core.plugins[plugin]);
  const { cores = [], unheard = [] } = load.samples.at(-1) ?? {};
  // A plugin without instances may still get requests and events.
  const subscribers = new Map(
    load.subscribers.map((one) => [
      one.subscriber.startsWith("sink:") ? one.subscriber : `plugin/${one.subscriber}`,
      one,
    ]),
  );
  const requested = cores.flatMap((core) => Object.keys(core.plugins)).filter((plugin) => rateOf(plugin)?.requests);
  const roles = new Set([
    ...members.map(roleOf),
    ...subscribers.keys(),
    ...requested.map((plugin) => `plugin/${plugin}`),
  ]);
  roles.delete("core");
  /** @param {string} role */
  const branch = (role) => {
    const plugin = role.match(/^plugin\/(.*)/)?.[1];
    const rate = plugin ? rateOf(plugin) : undefined;
    const subscriber = subscribers.get(role);
    const marks = [plugin && having(role).length === 0 && mark("bad", "no instance"), subscriber && behind(subscriber)];
    return h("li", {}, edge(rate), group(plugin ?? role, having(role), rate, marks));
  };
  const registry = load.rate((core) => core.registry);
  // A rate needs two samples. Until then, its mark keeps the place.
  const registryMark = mark("", registry ? `registry ${NUMBER.format(registry.requests)}/s` : "registry\u00a0…");
  return h(
    "figure",
    { class: "mesh" },
    group("core", having("core"), registry, !load.errors.has("traffic") && registryMark),
    h("ul", {}, [...roles].sort().map(branch)),
    h(
      "figcaption",
      {},
      h(
        "p",
        { class: "faint" },
        "Dots are members, by version. Lines show requests a second at all cores. A group with a backlog says how many events it is behind.",
      ),
      unheard.map((core) => omitted("The requests of the core ", short(core), " are missing: it did not report them.")),
      [...load.errors].map(([subject, reason]) => card("warn", `The ${subject} is not known: ${reason}`)),
    ),
  );
}
