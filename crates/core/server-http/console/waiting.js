// Keeps a page still while it loads. The page waits a moment for the parts that may be slow, such as a plugin's answers.
// What comes later than that goes to the page's end, where it pushes nothing aside.

import { failure, h, nodes } from "./dom.js";

/** @import { Content } from "./dom.js" */

/** A plugin that works answers much sooner. */
const WAIT_MS = 1500;

/** One page's time to wait, which begins with its first use. */
export class Deadline {
  /** The page must show this last. */
  end = h("div");

  /** @type {Promise<boolean> | undefined} */
  #missed;

  /** Whether it has succeeded or failed in time. @param {Promise<unknown>} coming */
  isMetBy(coming) {
    this.#missed ??= new Promise((resolve) => setTimeout(resolve, WAIT_MS, false));
    return Promise.race([Promise.allSettled([coming]).then(() => true), this.#missed]);
  }

  /** The content or its failure. Nothing if it is late, since `end` then gets it.
   * @param {Promise<Content>} coming @returns {Promise<Content>} */
  async place(coming) {
    const content = coming.catch(failure);
    if (await this.isMetBy(content)) return content;
    content.then((late) => this.end.append(...nodes(late)));
    return null;
  }
}
