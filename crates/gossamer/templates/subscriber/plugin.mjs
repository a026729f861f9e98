// A plugin that prints the events it subscribes to. Its sidecar joins the mesh, and posts each event to it.
import { createServer } from "node:http";
import { json } from "node:stream/consumers";

/**
 * @typedef {object} Change
 * @property {string} action
 * @property {string} kind
 * @property {string} repository_name
 * @property {?string} user
 * @property {?string} file
 * @property {?string} tag
 * @property {?string} digest
 */

/**
 * Called in order for each repository, and perhaps twice for one event.
 * @type {(event: Change) => Promise<void>}
 */
async function handle(event) {
  const user = event.user ?? "a plugin";
  const name = event.file ?? event.tag ?? event.digest ?? "everything";
  console.log(`${event.action} in ${event.repository_name} by ${user}: ${name} (${event.kind})`);
}

// Unless the answer is 2xx, the event comes again, and later ones of its repository wait.
createServer(async (request, answer) => {
  try {
    const body = /** @type {{data: Change}} */ (await json(request));
    await handle(body.data);
    answer.writeHead(204).end();
  } catch (error) {
    console.error(error);
    answer.writeHead(500).end(String(error));
  }
}).listen(process.env.SOCKET ? { path: process.env.SOCKET } : { port: Number(process.env.PORT), host: "127.0.0.1" });
