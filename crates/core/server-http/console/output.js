// The end of a run's output. Each call fetches only what is new.

import { send } from "./api.js";
import { card, code, empty, h, omitted, size } from "./dom.js";

/** @import { Mark, Run } from "./types/jobs.d.ts" */

const SHOWN_BYTES_MAX = 200 << 10;

/** The plugin gives out no more than this until the run has ended. */
const RUNNING_BYTES_MAX = 8 << 20;

const ESCAPE = "\u001b";
const COLOURS = new RegExp(`${ESCAPE}\\[[0-9;]*[mK]`, "g");

export class Output {
  #path;
  /** Offsets hold only within one attempt of one replay. */
  #attempt = "";
  #bytes = new Uint8Array();
  /** The offset after the last byte. */
  #end = 0;
  #isComplete = false;
  /** Where steps begin and end. @type {Mark[]} */
  #marks = [];

  /** @param {string} path Of the run. */
  constructor(path) {
    this.#path = path;
  }

  /** @param {Run} run Read before this call, so that the output of one that has ended is complete.
   * @param {number} earlier Which of the results before a replay it is, or 0. */
  async renew(run, earlier) {
    this.#marks = run.marks ?? [];
    const attempt = `${run.replays} ${run.attempts}`;
    if (attempt !== this.#attempt) {
      this.#attempt = attempt;
      this.#bytes = new Uint8Array();
      this.#end = 0;
      this.#isComplete = false;
    }
    if (this.#isComplete) return;
    const answer = await send(`${this.#path}/log?from=${this.#end}&last=${SHOWN_BYTES_MAX}&earlier=${earlier}`);
    const more = new Uint8Array(await answer.arrayBuffer());
    const offset = Number(answer.headers.get("log-offset") ?? this.#end);
    const joined = await new Blob(offset === this.#end ? [this.#bytes, more] : [more]).arrayBuffer();
    this.#bytes = new Uint8Array(joined.slice(-SHOWN_BYTES_MAX));
    this.#end = offset + more.length;
    this.#isComplete = Boolean(run.ended_at);
  }

  /** @param {number} start The first of the bytes to show. */
  #withMarks(start) {
    const before = this.#end - this.#bytes.length;
    /** @param {number} from @param {number} [to] */
    const text = (from, to) =>
      new TextDecoder()
        .decode(this.#bytes.subarray(from, to), { stream: !this.#isComplete })
        .replace(COLOURS, "")
        .replace(/\r\n?/g, "\n");
    const parts = [];
    let from = start;
    for (const mark of this.#marks.filter(({ offset }) => offset >= before + start && offset <= this.#end)) {
      parts.push(
        text(from, mark.offset - before),
        h("div", { class: "faint" }, `--- ${mark.at.replace(/\.\d+/, "")} ${mark.text}`),
      );
      from = mark.offset - before;
    }
    return [parts, text(from)];
  }

  /** @param {string} command The one that prints all. */
  show(command) {
    if (this.#end === 0 && this.#marks.length === 0) return empty("It has printed nothing.");
    const isCut = this.#end > this.#bytes.length;
    const start = isCut ? this.#bytes.subarray(0, 1000).indexOf("\n".charCodeAt(0)) + 1 : 0;
    return [
      isCut &&
        omitted(
          "These are the last ",
          size(this.#bytes.length),
          " of ",
          size(this.#end),
          ". ",
          code(command),
          " prints all.",
        ),
      card("", h("pre", {}, this.#withMarks(start))),
      !this.#isComplete &&
        this.#end >= RUNNING_BYTES_MAX &&
        omitted("What it prints from here on is shown when it has ended."),
    ];
  }
}
