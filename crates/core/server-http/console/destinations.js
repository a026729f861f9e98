// For each format that takes uploads from a browser: what the user is asked, and to which paths the files then go.

import { get } from "./api.js";
import { filled, ownName } from "./calls.js";
import { isMissing } from "./dialog.js";
import { h } from "./dom.js";
import { check, input, typed } from "./forms.js";

/** @import { Content } from "./dom.js" */
/** @import { Repository } from "./types/plugins.d.ts" */

/** @typedef {object} Place
 * @property {Repository} about The repository that is sent the files.
 * @property {Repository} target The one that stores them, which for a group may be a member.
 * @property {string} directory The one that is open. */

/** @typedef {object} Upload
 * @property {File} file
 * @property {string} path Below /artifacts/PLUGIN.
 * @property {boolean} [onlyIfNew] Whether a file of the same name must not be replaced. */

/** @typedef {{ uploads: Upload[], note?: string }} Plan */
/** @typedef {{ fields: Content, plan: (values: URLSearchParams) => Promise<Plan> }} Destination */

/** Words joined by single dots. Such a coordinate is safe in a path and in XML. */
const COORDINATE = /^[\w+-]+(\.[\w+-]+)*$/;

/** By plugin. @type {Map<string | null, (place: Place) => Destination>} */
export const DESTINATIONS = new Map([
  ["static", plainFiles],
  ["yum", rpms],
  ["apt", debs],
  ["maven", mavenArtifact],
]);

/** @param {Place} place @returns {Destination} */
function plainFiles({ about, target, directory }) {
  const files = picker("Files", { multiple: "", required: "" });
  return {
    fields: [
      files.field,
      input("Directory", { name: "directory", value: directory }, "Optional, such as releases/1.2."),
      replacing(target),
    ],
    async plan(values) {
      const directories = (typed(values, "directory") ?? "").split("/").filter(Boolean);
      if (directories.some((name) => name === "." || name === ".."))
        throw new Error("A directory cannot be called . or .., so write its whole path.");
      const uploads = files.chosen().map((file) => ({
        file,
        path: filled("/{repository}/file/{name}", {
          repository: ownName(about),
          name: [...directories, file.name].join("/"),
        }),
        onlyIfNew: !values.has("replace"),
      }));
      return { uploads };
    },
  };
}

/** @param {Place} place @returns {Destination} */
function rpms({ about, target }) {
  const files = picker("Packages", { multiple: "", required: "", accept: ".rpm,.srpm" });
  return {
    fields: [files.field, replacing(target)],
    async plan(values) {
      const other = files.chosen().find(({ name }) => !/\.s?rpm$/.test(name));
      if (other) throw new Error(`${other.name} is no RPM: its name must end with .rpm.`);
      // Lists take an RPM's package and version from its name.
      const renamed = files.chosen().find(({ name }) => !/^.+-[^-]+-[^-]+\.\w+\.s?rpm$/.test(name));
      if (renamed) throw new Error(`Give ${renamed.name} its usual name, such as hello-1.0-1.noarch.rpm.`);
      const uploads = files.chosen().map((file) => ({
        file,
        path: filled("/{repository}/repo/{name}", { repository: ownName(about), name: file.name }),
        onlyIfNew: !values.has("replace"),
      }));
      return { uploads };
    },
  };
}

/** @param {Place} place @returns {Destination} */
function debs({ about }) {
  const files = picker("Packages", { multiple: "", required: "", accept: ".deb,.ddeb" });
  const hint = about.source === "cache" && "A suite with your own packages hides the upstream's suite of that name.";
  return {
    fields: [
      files.field,
      input("Suite", { name: "suite", value: "stable", required: "" }, hint),
      input("Component", { name: "component", value: "main", required: "" }),
    ],
    async plan(values) {
      const path = filled("/{repository}/upload?suite={suite}&component={component}", {
        repository: ownName(about),
        suite: typed(values, "suite"),
        component: typed(values, "component"),
      });
      return { uploads: files.chosen().map((file) => ({ file, path })) };
    },
  };
}

/** @param {Place} place @returns {Destination} */
function mavenArtifact({ about, target }) {
  const main = picker("File", { required: "" }, "A jar, or another artifact such as a war, an aar or a zip.");
  const pom = picker(
    "POM",
    { accept: ".pom,.xml" },
    "Optional. Without one, the version gets a POM with no dependencies.",
  );
  return {
    fields: [
      main.field,
      input("Group", { name: "group", required: "" }, "Such as com.vendor."),
      input("Artifact", { name: "artifact", required: "" }),
      input("Version", { name: "version", required: "" }),
      input("Classifier", { name: "classifier" }, "Optional, such as sources or linux-x86_64."),
      pom.field,
    ],
    async plan(values) {
      const [group, artifact, version] = ["group", "artifact", "version"].map((name) => coordinate(values, name));
      const classifier = typed(values, "classifier") ? `-${coordinate(values, "classifier")}` : "";
      const [file] = main.chosen();
      const [givenPom] = pom.chosen();
      const extension = file.name.match(/\.(tar\.[a-z\d]+|[a-z][a-z\d]*)$/i)?.[1].toLowerCase();
      if (!extension) throw new Error(`The name of ${file.name} must end with its type, such as .jar.`);
      /** @param {string} name */
      const pathOf = (name) =>
        filled("/{repository}/{name}", {
          repository: ownName(about),
          name: [...group.split("."), artifact, version, name].join("/"),
        });
      // The POM goes last, so that a refused jar leaves no version behind.
      const uploads = [{ file, path: pathOf(`${artifact}-${version}${classifier}.${extension}`) }];
      if (extension === "pom") return { uploads };
      if (await hasPom(target, `${group}:${artifact}`, version))
        return { uploads, note: "The version had a POM already, which stays as it is." };
      const pomName = `${artifact}-${version}.pom`;
      const text = minimalPom({ groupId: group, artifactId: artifact, version, packaging: extension });
      return { uploads: [...uploads, { file: givenPom ?? new File([text], pomName), path: pathOf(pomName) }] };
    },
  };
}

/** @param {URLSearchParams} values @param {string} name */
function coordinate(values, name) {
  const value = typed(values, name) ?? "";
  if (!COORDINATE.test(value))
    throw new Error(`The ${name} can have only letters, digits, _, + and -, with single dots between them.`);
  return value;
}

/** @param {Repository} target @param {string} name @param {string} version */
async function hasPom({ repository }, name, version) {
  try {
    const query = { repository, view: "packages", package: name, version, filter: ".pom" };
    const { entries } = await get("content/entries", query);
    return entries.some((file) => file.name.endsWith(".pom") && !file.is_fetched);
  } catch (error) {
    if (isMissing(error)) return false;
    throw error;
  }
}

/** @param {Record<string, string>} elements */
function minimalPom(elements) {
  const escaped = (/** @type {string} */ text) => text.replace(/[<>&]/g, (mark) => `&#${mark.charCodeAt(0)};`);
  return [
    '<?xml version="1.0" encoding="UTF-8"?>',
    '<project xmlns="http://maven.apache.org/POM/4.0.0">',
    "  <modelVersion>4.0.0</modelVersion>",
    ...Object.entries(elements).map(([name, text]) => `  <${name}>${escaped(text)}</${name}>`),
    "</project>\n",
  ].join("\n");
}

/** @param {Repository} target */
const replacing = ({ rights }) => rights.includes("update") && check("Replace files of the same name", "replace");

/** A field for files, which a form's values do not carry.
 * @param {string} label @param {Record<string, string>} attributes @param {string} [hint] */
function picker(label, attributes, hint) {
  const control = h("input", { type: "file", ...attributes });
  return {
    field: h("label", {}, h("span", {}, label), control, hint && h("small", {}, hint)),
    chosen: () => [...(control.files ?? [])],
  };
}
