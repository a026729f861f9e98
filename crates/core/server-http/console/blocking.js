// Blocks versions of a package, or an image, and lifts such blocks.

import { sentence } from "./advice.js";
import { send } from "./api.js";
import { dialogButton } from "./dialog.js";
import { action, code, h, link, shownName, warning } from "./dom.js";
import { change, choice, input, typed } from "./forms.js";
import { counted } from "./listing.js";
import {
  IMAGE,
  affectedBy,
  chosenFormat,
  formatField,
  reachOf,
  scopeField,
  scopeName,
  scopesFor,
  waysAround,
} from "./scopes.js";

/** @import { Step } from "./dialog.js" */
/** @import { Content } from "./dom.js" */
/** @import { Block, ContentRepository, Session } from "./types/openapi.d.ts" */

/** Such as `left-pad@<1.3.0` or `shop/web:1.4`. @param {Omit<Block, "reason">} block */
export function blockedName({ format, package: name, versions }) {
  if (versions === "*") return name;
  const isTag = format === IMAGE && !versions.includes(":");
  return `${name}${isTag ? ":" : "@"}${versions}`;
}

/** @param {Block} one @param {Block} other */
const isSame = (one, other) => one.format === other.format && blockedName(one) === blockedName(other);

const reasonField = () =>
  input("Reason", { name: "reason", required: "", spellcheck: "true" }, "Clients show it with the refusal.");

/**
 * For the page of a version or an image. Nothing if the user may change no guard.
 * @param {Session} session
 * @param {ContentRepository} about
 * @param {{ package: string, version: string } | { tag?: string | null, digest: string }} subject
 * @returns {Content}
 */
export function blockButton(session, about, subject) {
  const scopes = scopesFor(session, about);
  if (scopes.length === 0) return null;
  const format = about.plugin ?? IMAGE;
  const name = "package" in subject ? subject.package : about.repository;
  const options =
    "package" in subject
      ? [
          [subject.version, `Only ${subject.version}`],
          ["*", "All versions"],
        ]
      : [
          [subject.digest, "This image, under every tag"],
          ...(subject.tag ? [[subject.tag, `The image that has the tag ${subject.tag}`]] : []),
          ["*", "All images of this repository"],
        ];
  /** @param {URLSearchParams} values */
  const next = (values) => {
    const block = {
      format,
      package: name,
      versions: values.get("versions") ?? "",
      reason: typed(values, "reason") ?? "",
    };
    return add(values.get("guard") ?? "", block, about.repository);
  };
  const begin = async () => ({
    content: [
      h("p", {}, "Downloads of ", code(name), " are refused until the block is lifted. Nothing is deleted."),
      reasonField(),
      choice("What to block", { name: "versions" }, options),
      scopeField(scopes),
    ],
    button: "Block now",
    isDangerous: true,
    next,
  });
  return dialogButton("Block", begin, true);
}

/** For the page of a guard, where the package need not be stored. @param {string} guard */
export function newBlock(guard) {
  const { hasImages, hasPackages } = reachOf(guard);
  const versionsHint = [
    hasPackages && "Such as 1.2.3, or >=1.0.0 <1.3.0. ",
    hasImages && "For an image, a tag or a digest. ",
  ];
  return dialogButton("Add a block", async () => ({
    content: [
      await formatField(guard),
      packageField(guard),
      input("Versions", { name: "versions", placeholder: "all" }, versionsHint),
      reasonField(),
    ],
    button: "Block now",
    isDangerous: true,
    next: (values) =>
      add(guard, {
        format: chosenFormat(guard, values),
        package: typed(values, "package") ?? "",
        versions: typed(values, "versions") ?? "*",
        reason: typed(values, "reason") ?? "",
      }),
  }));
}

/** The field for the name in a new block or waiver. @param {string} guard */
export function packageField(guard) {
  const { hasImages, hasPackages } = reachOf(guard);
  const label = hasPackages ? (hasImages ? "Package or image" : "Package") : "Image";
  const value = hasPackages ? undefined : guard.replace("**", "*");
  return input(label, { name: "package", value, required: "" }, "Without a version. A * matches any text.");
}

/** @param {string} guard @param {Block} block */
export function liftButton(guard, block) {
  const question = `Lift the block of ${blockedName(block)} in ${scopeName(guard)}?`;
  return action("Lift", question, () =>
    change("guards", guard, (stored) => (stored.blocks = stored.blocks?.filter((other) => !isSame(other, block)))),
  );
}

/** @param {string} guard @param {Block} block @param {string} [viewed] The repository whose page is open. @returns {Promise<Step>} */
async function add(guard, block, viewed) {
  await change("guards", guard, (stored) => {
    stored.blocks = [...(stored.blocks ?? []).filter((other) => !isSame(other, block)), block];
  });
  // The block stands, also if the core cannot tell its effect.
  const effect = await effectOf(guard, block, viewed).catch((error) =>
    warning(sentence(`cannot tell what it refuses: ${error.message}`)),
  );
  const place = link(`guard/${guard}`, `the guard of ${scopeName(guard)}`);
  return { content: [h("p", {}, "Blocked ", code(blockedName(block)), " in ", place, "."), effect], hasChanged: true };
}

/** @param {string} guard @param {Block} block @param {string} [viewed] @returns {Promise<Content>} */
async function effectOf(guard, block, viewed) {
  await resolveTag(block);
  const [affected, detours] = await Promise.all([affectedBy(block), waysAround(guard)]);
  const refused = affected.filter(({ objections }) =>
    objections.some((one) => one.guard === guard && one.reason.includes(block.reason)),
  );
  const count = new Set(refused.map((one) => `${one.package}@${one.version}`)).size;
  const coversViewed = refused.some((one) => (one.through ?? one.repository) === viewed);
  const noun = block.format === IMAGE ? "stored image" : "stored version";
  return [
    count > 0
      ? h("p", {}, `It refuses ${counted(count, noun)}.`)
      : warning("It refuses nothing that is stored. If you expected that it does, check the name and the scope."),
    viewed && count > 0 && !coversViewed && warning(`It refuses nothing at the URL of ${shownName(viewed)}.`),
    detours.map(warning),
  ];
}

/** A cache learns by this request which image has the tag. The answer is a refusal. @param {Block} block */
async function resolveTag({ format, package: name, versions }) {
  const isOneTag = format === IMAGE && !/\*|\.\./.test(name) && /^\w[\w.-]*$/.test(versions);
  if (isOneTag) await send(`v2/${name}/manifests/${versions}`, { method: "HEAD" }).catch(() => null);
}
