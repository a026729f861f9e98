// The part of a repository's settings that names its upstream, with the login and the network.

import { FIELDS } from "./advice.js";
import { h } from "./dom.js";
import { area, check, fieldset, input, secret, typed, words } from "./forms.js";
import { mirrorFields } from "./mirroring.js";

/** @import { Stored } from "./settings.js" */
/** @import { Session, UpstreamSettings } from "./types/openapi.d.ts" */

/** Without what does not change the meaning of a URL. @param {string | null} [url] */
export const plain = (url) => (url ?? "").replace(/^sparse\+|\/+$/g, "");

/** @param {string | null} [url] */
const origin = (url) => plain(url).split("/", 3).join("/");

/** @param {Session} session @param {Stored} stored */
export function upstreamFields(session, stored) {
  const { kind, resource } = stored;
  const hint = [
    kind === "mirror"
      ? "A mirror copies all that its upstream has, and takes no uploads."
      : "What the repository lacks is fetched from there, and cached.",
    kind === "images"
      ? " The name then is a prefix for all its images."
      : " Leave it empty for your own content alone.",
  ];
  return fieldset(
    "Upstream",
    input(FIELDS.upstream, { name: "url", value: stored.url, autofocus: "" }, hint),
    kind === "mirror" && mirrorFields(stored),
    kind === "packages" &&
      resource.upstream?.url &&
      check("A new URL is a mirror of the present one, so keep what was fetched", "keep_cache"),
    loginFields(session, resource.upstream ?? {}),
  );
}

/** @param {Session} session @param {Partial<UpstreamSettings>} upstream */
function loginFields(session, upstream) {
  const hasLogin = Boolean(upstream.username || upstream.bearer);
  return h(
    "details",
    { open: Object.keys(upstream).length > 1 && "" },
    h("summary", {}, "Login and network"),
    input(FIELDS["upstream-user"], { name: "username", value: upstream.username }),
    secret(
      FIELDS["upstream-password-file"],
      { name: "secret", placeholder: hasLogin && "unchanged" },
      "Without a user, it is sent as a bearer token.",
    ),
    hasLogin && check("Remove the login", "no_login"),
    area(FIELDS["upstream-authority"], "authority", upstream.authority, "In PEM, if the upstream has a private one."),
    session.may_administer &&
      input(
        FIELDS["upstream-allow"],
        { name: "allow", value: upstream.allow?.join(", ") },
        "An upstream at a private address needs its network here, such as 10.0.0.0/8.",
      ),
  );
}

/**
 * What belongs to one server does not follow the URL to another.
 * @param {Session} session
 * @param {Stored} stored
 * @param {URLSearchParams} values
 * @returns {UpstreamSettings | undefined}
 */
export function enteredUpstream(session, stored, values) {
  const present = stored.resource.upstream;
  const entered = typed(values, "url");
  // The login of a mirror may be for any of its servers.
  const isOfOtherServer =
    stored.kind === "mirror" && plain(entered) === plain(stored.url) && origin(entered) !== origin(present?.url);
  const url = present && isOfOtherServer ? present.url : entered;
  if (!url) {
    const isNew = !present && ["username", "authority", "allow"].some((name) => values.has(name));
    if (isNew || values.has("secret")) throw new Error(`A login or a network needs the “${FIELDS.upstream}”.`);
    return undefined;
  }
  const kept = origin(url) === origin(present?.url) ? present : null;
  const login = values.has("no_login") ? {} : enteredLogin(values, present, kept);
  return {
    url,
    ...login,
    client_certificate: kept?.client_certificate,
    authority: values.get("authority")?.replaceAll("\r", ""),
    allow: session.may_administer ? words(values, "allow") : kept?.allow,
  };
}

/**
 * @param {URLSearchParams} values
 * @param {UpstreamSettings | null | undefined} present
 * @param {UpstreamSettings | null | undefined} kept The same, unless the server is another now.
 */
function enteredLogin(values, present, kept) {
  const username = typed(values, "username");
  const bearer = !username && (values.has("secret") || Boolean(present?.bearer));
  const isAnother = username ? username !== kept?.username : bearer && !kept?.bearer;
  // The core would take this, and leave the upstream without a working login.
  if (isAnother && !values.has("secret"))
    throw new Error("Enter the password or token. A stored one is not used for another user or server.");
  return { username, bearer, secret: values.get("secret") };
}
