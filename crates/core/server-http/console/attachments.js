// The signatures, reports and SBOMs that are attached to an artifact.

import { code, empty, h, link, omitted, section, short, size, table, when, withCommas } from "./dom.js";
import { downloadButton } from "./download.js";
import { facts } from "./facts.js";
import { withQuery } from "./listing.js";

/** @import { Content } from "./dom.js" */
/** @import { ArtifactAttachment, ArtifactDetails, ArtifactLayer, ArtifactPush } from "./types/openapi.d.ts" */

/** @type {Record<string, string>} */
const KINDS = { sbom: "SBOM", attestation: "Attestation", report: "Report" };

/** The annotations that say nothing to a reader. */
const TECHNICAL = /^(dev\.sigstore\.bundle\.|org\.opencontainers\.image\.created$)/;

/** A link to another artifact of the same repository.
 * @param {ArtifactDetails} found @param {{ tag: string } | { digest: string }} reference @param {Content} text */
export const sibling = ({ stored }, reference, text) => link(withQuery("artifact", { stored, ...reference }), text);

/** @param {ArtifactDetails} found @param {string} digest */
export const byDigest = (found, digest) => sibling(found, { digest }, short(digest));

/** @param {ArtifactDetails} found */
export const attachments = (found) => [
  section(
    "Signatures",
    signatures(
      found,
      found.attachments.filter((one) => one.kind === "signature"),
    ),
  ),
  section(
    "Reports and SBOMs",
    reports(
      found,
      found.attachments.filter((one) => one.kind !== "signature"),
    ),
  ),
];

/** @param {ArtifactDetails} found @param {ArtifactAttachment[]} all */
function signatures(found, all) {
  if (all.length === 0)
    return !found.file && empty(found.is_cached ? "The cache has stored no signature of it." : "It has no signature.");
  all.sort((one, other) => other.verified_by.length - one.verified_by.length);
  const rows = all.map((one) => [
    signers(one),
    [byDigest(found, one.manifest), subjectOf(found, one)],
    attached(one.push),
  ]);
  const cause = found.has_keys ? "none of this core's keys confirms it" : "this core has no keys";
  const note = omitted(
    `Not verified: ${cause} (`,
    code("admission.keys"),
    "). Anybody who may push can attach such a signature.",
  );
  return [table(["Signed by", "Signature", "Attached"], rows), all.some((one) => one.verified_by.length === 0) && note];
}

/** @param {ArtifactDetails} found @param {ArtifactAttachment[]} all */
function reports(found, all) {
  all.sort((one, other) => Date.parse(other.push.time ?? "") - Date.parse(one.push.time ?? ""));
  /** @param {ArtifactAttachment} one */
  const row = (one) => {
    const { layer, kind } = one;
    const notes = Object.entries(one.annotations).filter(([key]) => !TECHNICAL.test(key));
    return [
      [
        h("span", { class: "whole" }, sibling(found, { digest: one.manifest }, KINDS[kind] ?? kind)),
        subjectOf(found, one),
      ],
      one.admission.reason ?? [
        layer?.title && h("div", { class: "lines" }, layer.title),
        code(one.content_type),
        facts(Object.fromEntries(notes)),
      ],
      signers(one),
      attached(one.push),
      layer && h("span", { class: "whole" }, size(layer.bytes)),
      layer && downloadButton(fileName(layer, kind), { stored: found.stored, digest: layer.digest }),
    ];
  };
  return table(["Kind", "Content", "Signed by", "Attached", "Size", "File"], all.map(row));
}

/** @param {ArtifactLayer} layer @param {string} kind */
function fileName({ digest, title, media_type: type }, kind) {
  const ending = type.match(/[+/](json|xml)$/)?.[1];
  return title?.split("/").pop() || `${kind}-${digest.split(":")[1].slice(0, 12)}${ending ? `.${ending}` : ""}`;
}

/** Nothing if it is about the artifact itself. @param {ArtifactDetails} found @param {ArtifactAttachment} attachment */
function subjectOf(found, { subject }) {
  if (subject === found.digest) return null;
  const platform = found.content?.manifests.find((one) => one.digest === subject)?.platform;
  const name = found.indexes.includes(subject) ? "the index" : (platform ?? short(subject));
  return h("div", { class: "faint whole" }, "of ", sibling(found, { digest: subject }, name));
}

/** @param {ArtifactAttachment} attachment */
const signers = ({ verified_by: keys }) =>
  keys.length > 0
    ? [h("span", { class: "badge good" }, "verified"), " key ", withCommas(keys.map(code))]
    : h("span", { class: "badge warn" }, "not verified");

/** @param {ArtifactPush} push */
const attached = ({ time, principal }) => [when(time), principal && h("div", { class: "faint lines" }, principal)];
