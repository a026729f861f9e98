// Checks which commands the console offers, and what a shell makes of users' texts in them.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { offered } from "../../../../../crates/core/server-http/console/templates.js";

const page = (commands, subject, more = {}, principal = "user/ada") =>
  offered(new URL("https://registry.example.org"), { principal }, { repository: "artifacts/a/b", rights: ["create"], presentation: { commands }, ...more }, subject);
const filled = (text, subject) => page([{ title: "Use", step: "use", text }], subject).use[0].text;
const bash = (input) => execFileSync("bash", { input, encoding: "utf8" });

const pieces = [..."a -'\"\\$`!*?~=#;&|(){},[]%ü", "$HOME", "$&", "{url}", "{end}", "{if http}"];
let seed = 1;
const next = () => pieces[(seed = (seed * 48271) % 2147483647) % pieces.length];
const names = Array.from({ length: 1000 }, (_, count) => Array.from({ length: 1 + (count % 6) }, next).join(""));
const lines = names.map((name) => filled("printf '<%s>' -- {package}@{version} {name}", { name: `a${name}`, package: name, version: name }));
assert.equal(bash(lines.join("\n")), names.map((name) => `<--><${name}@${name}><a${name}>`).join(""));
for (const name of names) assert.equal(decodeURIComponent(filled("/{path}", { name })), `/${name}`);

for (const [text, name] of [["get {name}", "-x"], ["get '{name}'", "-x"], ["get {name}", "a\nb"], ["get {name}", "a\u202eb"], ["get {name}", "a\u3164b"], ['get "{name}"', "$a"], ["cat <<END\n{name}\nEND", "$a"]]) {
  assert.equal(filled(text, { name }), "", text);
}
assert.equal(filled("get {name}", { name: "\u06cc\u200c\u062e" }), "get '\u06cc\u200c\u062e'");
for (const [name, ending] of [["1/a.jar-1.pom", "pom"], ["1/a1-1.jar", "jar"], ["1/a-1-tests.jar", ""], ["1/a-1-jdk11.jar", ""], ["1/a-1.jar.asc", ""]]) {
  assert.equal(filled(":{if .jar}jar{end}{if .pom}pom{end}", { version: "1", files: [{ name }] }), `:${ending}`);
}
assert.equal(filled("get ./{file} ${url} {print}{if later} --new{end}", { name: "a/-x" }), "get ./-x ${url} {print}");
assert.equal(bash(`${filled("echo {package}\necho {ask TAG latest}", {})}\na  b\n\n`), "Package: Tag [latest]: a  b\nlatest\n");
assert.equal(bash(`${filled("echo {ask PATH} | cat", {})}\na\n`), "Path: a\n");

const similar = ["el-9", "el.9", "el_9", "el/9", "el--9", "9", "r9"];
const ids = similar.map((name) => page([{ title: "Use", step: "use", text: "{id}" }], {}, { repository: `artifacts/a/${name}` }).use[0].text);
assert.equal(new Set(ids).size, similar.length);
const netrc = (before) => bash(`HOME=$(mktemp -d) GOSSAMER_TOKEN=new; echo '${before}' >~/.netrc\n${filled("{netrc}", {})} 2>/dev/null\ncat ~/.netrc; rm ~/.netrc; rmdir ~`).trim();
assert.equal(netrc("machine registry.example.org login token password old"), "machine registry.example.org login token password new");
assert.equal(netrc("machine registry.example.org\nlogin ada"), "machine registry.example.org\nlogin ada");

const steps = ["login", "setup", "use", "publish"].map((step) => ({ title: step, step, text: `${step}{if login}!{end}` }));
const shown = (...more) => Object.values(page(steps, {}, ...more)).map((group) => group.map(({ text }) => text.replace(/.*TOKEN.*/, "token")).join(" "));
assert.deepEqual(shown(), ["token setup! login!", "use!", "publish!"]);
assert.deepEqual(shown({ is_public: true }), ["setup", "use", "token login! publish!"]);
assert.deepEqual(shown({ is_public: true }, "anonymous"), ["setup", "use", "publish"]);
assert.deepEqual(shown({ is_public: true, rights: ["pull"] }), ["setup", "use", ""]);
assert.deepEqual(shown({ is_snapshot: true }), ["token setup! login!", "use!", ""]);
assert.deepEqual(shown({ repository: "a b" }), ["", "", ""]);

const withLines = (subject) => page([{ step: "setup", file: "~/{repository}", text: "{token} {ask A}" }, { step: "use", file: "f", text: "<a>{artifact}</a>{version}" }], subject);
assert.deepEqual(withLines({}).setup.map(({ file, text }) => [file, text]), [["~/b", "YOUR_TOKEN A"]]);
assert.deepEqual([undefined, "g:a", "g:</a>"].map((name) => withLines({ package: name }).use[0].text), ["<a>ARTIFACT</a>VERSION", "<a>a</a>VERSION", ""]);
console.log("ok");
