// Shows the last sync of a mirror, or how the upstream of a cache has last answered.

import { inWords } from "./advice.js";
import { get, isOutage } from "./api.js";
import { manage, queryFor } from "./calls.js";
import { fileCount, list } from "./dialog.js";
import { card, h, messageOf, when } from "./dom.js";

/** @import { Content } from "./dom.js" */
/** @import { Repository, SyncStatus } from "./types/plugins.d.ts" */

const PROGRESS_MS = 2000;

/**
 * Several parts of a page want it, and share their `repository`.
 * @type {WeakMap<Repository, Promise<SyncStatus | null>>}
 */
const statuses = new WeakMap();

/** @param {Repository} repository */
export function syncStatus(repository) {
  const status = statuses.get(repository) ?? ask(repository);
  statuses.set(repository, status);
  return status;
}

/** @param {Repository} repository @returns {Promise<SyncStatus | null>} None without an upstream. */
async function ask(repository) {
  if (repository.is_snapshot || (repository.plugin && !repository.presentation?.sync)) return null;
  if (!repository.plugin) return (await get("last-sync", { repository: repository.repository })).sync_status;
  const answer = await manage(repository, "GET", `last-sync?${queryFor(repository)}`);
  return /** @type {{ sync_status?: SyncStatus | null }} */ (answer).sync_status ?? null;
}

/** Not every browser reads Beskar's `2026-01-15 12:00:00 UTC`. @param {string} time */
const at = (time) => when(time.replace(/ (.*) UTC$/, "T$1Z"));

/** @param {...Content} content */
const line = (...content) => h("p", {}, content);

/** @param {SyncStatus} status */
function mirror(status) {
  const {
    syncing,
    start_time: started,
    end_time: ended,
    success_time: succeeded,
    sync_error: error,
    skipped = [],
    skipped_count: count = 0,
  } = status;
  const progress = `${status.synced_files ?? 0} of ${fileCount(status.total_files ?? 0)}`;
  const headline = () => {
    if (syncing) return ["Syncing", started && [", begun ", at(started)], `: ${progress}.`];
    if (error) return ["The last sync failed", ended && [" ", at(ended)], `: ${inWords(error)}`];
    if (ended) return ["Last synced ", at(ended), `: ${progress}.`];
    return started ? ["The sync that began ", at(started), " was interrupted."] : "Never synced.";
  };
  const isWhole = ended && !count && !status.partly_published;
  return card(
    `sync ${error ? "bad" : isWhole ? "good" : "warn"}`,
    line(h("strong", {}, "Mirror. "), headline()),
    status.partly_published
      ? line("Clients may see parts of two states until a sync succeeds.")
      : (error || !ended) && succeeded && line("Clients see what was synced ", at(succeeded), "."),
    count > 0 &&
      h(
        "details",
        {},
        h("summary", {}, `Skipped ${count} that could not be read`),
        list(skipped),
        count > skipped.length && `and ${count - skipped.length} more`,
      ),
  );
}

/** @param {SyncStatus} status */
function cache({ success_time: succeeded, error_time: failed, sync_error: error, state, withdrawn = [] }) {
  const hasRecovered = Date.parse(succeeded ?? "") > Date.parse(failed ?? "");
  const isOffline = state === "offline";
  const isFailing = error && !hasRecovered && !isOffline;
  const tone = isFailing ? "bad" : error || isOffline || withdrawn.length > 0 ? "warn" : succeeded && "good";
  const contact = succeeded
    ? ["The upstream last answered ", at(succeeded), "."]
    : `The upstream has not ${error ? "answered" : "been asked"} since the last start.`;
  return card(
    `sync ${tone || ""}`,
    line(
      h("strong", {}, "Cache. "),
      contact,
      h(
        "span",
        { class: "faint" },
        " If several cores or plugin instances run, this shows only the requests of the one that answered.",
      ),
    ),
    error &&
      line(
        hasRecovered ? "An earlier request failed" : "The last request failed",
        failed && [" ", at(failed)],
        `: ${inWords(error)}`,
      ),
    isOffline && line("The repository is offline: clients get only what is stored."),
    withdrawn.length > 0 && [
      line("The upstream has taken down these versions, which are still stored here:"),
      list(withdrawn),
    ],
  );
}

/**
 * Never throws. It renews itself only while a sync runs, or its plugin is away.
 * @param {Repository} repository
 * @returns {Promise<Content>}
 */
export async function syncState(repository) {
  const box = h("div");
  const follow = () => {
    if (!document.hidden) statuses.delete(repository);
    if (box.isConnected) renew();
  };
  const renew = async () => {
    try {
      const status = await syncStatus(repository);
      box.replaceChildren(status ? (typeof status.syncing === "boolean" ? mirror : cache)(status) : "");
      if (status?.syncing) setTimeout(follow, PROGRESS_MS);
    } catch (error) {
      box.replaceChildren(card("sync warn", `Cannot ask for the state of an upstream: ${messageOf(error)}`));
      if (isOutage(error)) setTimeout(follow, PROGRESS_MS);
    }
  };
  await renew();
  return box.textContent ? box : null;
}
