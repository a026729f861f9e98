// Prints the title, the file and the text of each command in one group of a page, each followed by a zero byte.

import { offered } from "../../../../../crates/core/server-http/console/templates.js";

const [core, group, ...page] = process.argv.slice(2);
for (const { title, file = "", text } of offered(new URL(core), ...page.map((json) => JSON.parse(json)))[group]) {
  if (text) process.stdout.write(`${title}\0${file}\0${text}\0`);
}
