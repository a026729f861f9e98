// Saves a stored file. The browser fetches it by a short-lived link, so the file can have any size.

import { core, get, post } from "./api.js";
import { failure, h } from "./dom.js";

/** @import { ContentEntry } from "./types/openapi.d.ts" */

/** @typedef {{ stored: string, digest: string }} Blob Where the registry has the content. */

/** @param {string} path The file's name, perhaps with directories. @param {Blob | (() => Promise<Blob>)} blob */
export function downloadButton(path, blob) {
  const name = path.split("/").pop() || "file";
  const button = h("button", { type: "button", "aria-label": `Download ${name}` }, "Download");
  /** @type {HTMLElement | undefined} */
  let said;
  button.addEventListener("click", async () => {
    said?.remove();
    try {
      const link = await post("content/links", { ...(typeof blob === "function" ? await blob() : blob), name });
      h("a", { href: new URL(link.path, core).href, download: name }).click();
    } catch (error) {
      said = failure(error);
      (button.closest(".about") ?? button).after(said);
    }
  });
  return button;
}

/** A list does not have the digests of its files, so the click asks for it. @param {ContentEntry} entry */
export function entryDownload({ name, stored, tag }) {
  if (!stored || !tag) return null;
  return downloadButton(name, async () => {
    const { file } = await get("content/artifact", { stored, tag, name });
    if (!file) throw new Error(`${name} has changed. Reload the page.`);
    return { stored, digest: file.digest };
  });
}
