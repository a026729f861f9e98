// The dialog that uploads files, one after another and with their progress.

import { uploadTarget } from "./about.js";
import { Refusal, core, loginHeaders, refusalIn } from "./api.js";
import { pluginPath } from "./calls.js";
import { DESTINATIONS } from "./destinations.js";
import { advised, dialogButton, fileCount, list } from "./dialog.js";
import { code, faint, h, omitted, shownName, size } from "./dom.js";

/** @import { Destination, Place, Upload } from "./destinations.js" */
/** @import { Step } from "./dialog.js" */
/** @import { Repository } from "./types/plugins.d.ts" */

/** Nothing where an upload must fail. @param {Repository} about @param {string} directory The one that is open. */
export async function uploadButton(about, directory) {
  const destination = DESTINATIONS.get(about.plugin);
  const target = destination && (await uploadTarget(about));
  if (!target) return null;
  const place = { about, target, directory };
  return dialogButton("Upload", async () => asking(place, destination(place)));
}

/** @param {Place} place @param {Destination} destination @returns {Step} */
function asking({ about, target }, { fields, plan }) {
  // The dialog's body announces its changes, and these are too many.
  const transfers = h("ul", { class: "transfers", "aria-live": "off", "aria-label": "Progress" });
  /** Another attempt leaves out what has arrived. @type {Upload[]} */
  const stored = [];
  let isDelayed = false;

  /** @param {URLSearchParams} values @param {AbortSignal} signal @returns {Promise<Step>} */
  const uploadAll = async (values, signal) => {
    const { uploads, note } = await plan(values);
    const waiting = uploads.filter(({ file, path }) => !stored.some((one) => one.file === file && one.path === path));
    const meters = waiting.map(({ file }) => meter(file));
    transfers.replaceChildren(...meters.map(({ row }) => row));
    for (const [position, upload] of waiting.entries()) {
      const { row, advance, end } = meters[position];
      row.scrollIntoView({ block: "nearest" });
      try {
        const status = await transfer(about, upload, advance, signal);
        isDelayed ||= status === 202;
      } catch (error) {
        end("stopped");
        const done = uploads.length - waiting.length + position;
        throw advised(error, `Stopped at ${upload.file.name}, with ${done} of ${fileCount(uploads.length)} uploaded.`);
      }
      end("uploaded");
      stored.push(upload);
    }
    const content = [
      h("p", {}, `Uploaded ${fileCount(uploads.length)} to `, code(shownName(target.repository)), "."),
      list(uploads.map(({ file }) => file.name)),
      note && omitted(note),
      isDelayed && omitted("Clients see the new files shortly."),
    ];
    return { content, hasChanged: true };
  };
  const passing =
    target !== about && h("p", {}, "This group passes uploads on to ", code(shownName(target.repository)), ".");
  return { content: [passing, fields, transfers], button: "Upload now", isAbortable: true, next: uploadAll };
}

/** The progress of one file. @param {File} file */
function meter(file) {
  const bar = h("progress", { max: file.size || 1, value: 0, "aria-label": file.name });
  const state = faint(`${size(file.size)}, waiting`);
  return {
    row: h("li", {}, code(file.name), " ", state, bar),
    /** @param {number} bytes */
    advance(bytes) {
      bar.value = bytes;
      state.textContent = `${size(bytes)} of ${size(file.size)}`;
    },
    /** @param {"uploaded" | "stopped"} word */
    end(word) {
      if (word === "uploaded") bar.value = bar.max;
      state.textContent = `${size(file.size)}, ${word}`;
    },
  };
}

/**
 * Returns the status of the answer. Only an XMLHttpRequest tells how much it has sent.
 * @param {Repository} about
 * @param {Upload} upload
 * @param {(bytes: number) => void} advance
 * @param {AbortSignal} signal
 */
async function transfer(about, { file, path, onlyIfNew }, advance, signal) {
  const url = new URL(pluginPath(about, path), core).href;
  const request = new XMLHttpRequest();
  request.open("PUT", url);
  for (const [name, value] of loginHeaders()) request.setRequestHeader(name, value);
  request.setRequestHeader("content-type", "application/octet-stream");
  if (onlyIfNew) request.setRequestHeader("if-none-match", "*");
  request.upload.addEventListener("progress", ({ loaded }) => advance(loaded));
  if (signal.aborted) throw new Error("The upload is cancelled.");
  await new Promise((resolve) => {
    request.addEventListener("loadend", resolve);
    signal.addEventListener("abort", () => request.abort());
    request.send(file);
  });
  const { status, responseText } = request;
  if (status === 0)
    throw new Refusal(
      0,
      signal.aborted ? "The upload is cancelled." : "The connection has broken off, or the file cannot be read.",
    );
  if (status < 300) return status;
  if (status === 412 && onlyIfNew)
    throw new Refusal(status, "A file of that name exists already, and was not replaced.");
  const headers = { "content-type": request.getResponseHeader("content-type") ?? "" };
  throw await refusalIn(new Response(responseText, { status, headers }));
}
