// A plugin that stores files. Its sidecar joins the mesh, and gives it the registry.
import { once } from "node:events";
import { createServer, request } from "node:http";
import { json } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";

/** @typedef {import("node:http").IncomingMessage} Message */
/** @typedef {{action: string, repository: string, sequence: number, manifest?: {layers?: {digest: string}[]}}} Change */

/**
 * Asks the registry with the caller's rights. A PUT passes on the caller's body.
 * @type {(caller: Message, method: string, path: string) => Promise<Message>}
 */
async function registry(caller, method, path) {
  const asked = request(caller.headers["gossamer-registry"] + path, { method });
  if (method === "PUT") pipeline(caller, asked).catch(() => asked.destroy());
  else asked.end();
  return (await once(asked, "response"))[0];
}

/**
 * An event. Unless the answer is 2xx, it comes again, and later ones of its repository wait.
 * @type {(caller: Message) => Promise<number>}
 */
async function handle(caller) {
  const event = /** @type {{data: Change}} */ (await json(caller)).data;
  for (const { digest } of (event.action.endsWith("-put") && event.manifest?.layers) || []) {
    const blob = await registry(caller, "GET", `/v2/${event.repository}/blobs/${digest}`);
    let size = 0;
    for await (const piece of blob) size += piece.length;
    if (blob.statusCode !== 200 && blob.statusCode !== 404) return 503; // it may have been deleted since
    console.log(`event ${event.sequence}: ${digest} has ${size} bytes`);
  }
  return 204;
}

createServer({ requestTimeout: 0 }, async (caller, answer) => {
  try {
    if (caller.method === "POST") return answer.writeHead(await handle(caller)).end();
    const parts = decodeURIComponent(String(caller.url).split("?")[0]).split("/");
    const [repository, name] = [`${parts.slice(1, -1).join("/")}/files`, parts[parts.length - 1]];
    const done = await registry(caller, String(caller.method), `/files/${repository}?name=${encodeURIComponent(name)}`);
    await pipeline(done, answer.writeHead(done.statusCode ?? 502));
  } catch (error) {
    console.error(error);
    answer.destroy();
  }
}).listen(process.env.SOCKET ? { path: process.env.SOCKET } : { port: Number(process.env.PORT), host: "127.0.0.1" });
