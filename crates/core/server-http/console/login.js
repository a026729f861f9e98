// Logging in, with a password, a token or single sign-on.

import { Refusal, beginSignIn, finishSignIn, logIn } from "./api.js";
import { failure, field, form, h } from "./dom.js";
import { passwordForm } from "./users.js";

/** @import { View } from "./dom.js" */

/** The page that the user wanted. */
function destination() {
  const [page, query] = location.hash.split("?");
  return page === "#/login" ? `#/${new URLSearchParams(query).get("then") ?? ""}` : location.hash;
}

/** Shows that page for whoever is logged in now. */
export const proceed = () =>
  destination() === location.hash ? dispatchEvent(new Event("hashchange")) : location.replace(destination());

/** @param {string[]} issuers @param {unknown} [earlier] Why the last attempt has failed. */
export function login(issuers, earlier) {
  const said = h("div", {}, earlier ? failure(earlier) : null);
  const say = (/** @type {unknown} */ error) => said.replaceChildren(failure(error));
  /** @param {URLSearchParams} values */
  const send = (values) => {
    const [user, password] = [values.get("user") ?? "", values.get("password") ?? ""];
    logIn(user, password).then(proceed, (error) => {
      if (!(error instanceof Refusal && error.code === "temporary_password")) return say(error);
      const next = passwordForm(user, password, proceed);
      said.closest("form")?.replaceWith(h("p", {}, "This password is temporary. Choose your own."), next);
      next.querySelector("input")?.focus();
    });
  };
  /** @param {string} issuer */
  const signIn = (issuer) =>
    h(
      "button",
      { type: "button", click: () => beginSignIn(issuer, destination()).catch(say) },
      `Sign in with ${issuer}`,
    );
  return [
    h("h1", {}, "Log in"),
    form(
      { class: "login" },
      send,
      issuers.map(signIn),
      field("User (empty for a token)", { name: "user", autocomplete: "username", autofocus: "" }),
      field("Password or token", {
        name: "password",
        type: "password",
        autocomplete: "current-password",
        required: "",
      }),
      h("button", { type: "submit" }, "Log in"),
      said,
    ),
  ];
}

/** Where the provider's answer arrives. @param {View} view */
export async function signedIn({ query, session }) {
  history.replaceState(null, "", "#/login");
  try {
    location.replace(await finishSignIn(query));
    return h("h1", {}, "Signed in");
  } catch (error) {
    return login(session.sso, error);
  }
}
