// The accounts and the access rules, for operators, and one's own account.

import { changePassword, get, remove } from "./api.js";
import { action, badge, card, empty, failure, form, h, path, table } from "./dom.js";
import { definitions } from "./facts.js";
import { change, check, create, formButton, input, secret, suggestingSeveral, titled, typed, words } from "./forms.js";
import { counted } from "./listing.js";
import { fixed } from "./suggestions.js";

/** @import { View } from "./dom.js" */
/** @import { RuleResource, UserResource } from "./types/openapi.d.ts" */

const SHOWN_MAX = 100;

const PASSWORD_CHARACTERS_MIN = 8;

function passwordFields() {
  const warning = h("span", { "aria-live": "polite" });
  const field = secret("Password", { name: "password", required: "" }, warning);
  field.addEventListener("input", () => {
    const length = [...(field.querySelector("input")?.value ?? "")].length;
    const isShort = length > 0 && length < PASSWORD_CHARACTERS_MIN;
    warning.textContent = isShort
      ? `A password of fewer than ${PASSWORD_CHARACTERS_MIN} characters is easy to guess.`
      : "";
  });
  return [field, check("They must change it at their first login", "temporary", true)];
}

/** @param {URLSearchParams} values */
const password = (values) => ({ password: values.get("password"), password_is_temporary: values.has("temporary") });

/** @param {string[]} known The groups of all users. @param {string[]} [groups] */
const groupsField = (known, groups) =>
  suggestingSeveral(
    "Groups",
    { name: "groups", value: groups?.join(", ") },
    fixed(known),
    "Teams and rules can name them, as group/NAME.",
  );

/** @param {string[]} knownGroups */
const newUser = (knownGroups) =>
  formButton(
    "New user",
    "Create",
    () => [input("Name", { name: "name", required: "" }), passwordFields(), groupsField(knownGroups)],
    (values) => create("users", typed(values, "name") ?? "", { ...password(values), groups: words(values, "groups") }),
  );

/** @param {UserResource} user @param {string[]} knownGroups */
function buttons(user, knownGroups) {
  const { name, disabled } = user;
  /** @param {Partial<UserResource>} fields */
  const set = (fields) => change("users", name, (stored) => Object.assign(stored, fields));
  const isOurs = !name.includes("/");
  return h(
    "div",
    { class: "row" },
    isOurs && formButton("Password", "Save", passwordFields, (values) => set(password(values))),
    isOurs &&
      formButton(
        "Groups",
        "Save",
        () => groupsField(knownGroups, user.groups),
        (values) => set({ groups: words(values, "groups", user.groups) }),
      ),
    disabled
      ? action("Enable", `Let ${name} log in again?`, () => set({ disabled: false }))
      : action("Disable", `Lock ${name} out? Their sessions and tokens end.`, () => set({ disabled: true })),
    isOurs &&
      action("Delete", `Delete the user ${name} with their tokens and roles?`, () => remove("users/{name}", { name })),
  );
}

/** @param {View} view */
export async function users({ session, query }) {
  const [{ users: all = [] }, { rules = [] }] = await Promise.all([get("users"), get("rules")]);
  const knownGroups = [...new Set(all.flatMap((user) => user.groups ?? []))].sort();
  const filter = query.get("filter")?.toLowerCase() ?? "";
  const matching = all.filter(({ name }) => name.toLowerCase().includes(filter));
  /** @param {UserResource} user */
  const row = (user) => [
    [
      path(user.name),
      " ",
      user.disabled && badge("disabled"),
      user.password_is_temporary && badge("temporary password"),
    ],
    user.groups?.join(", "),
    ...(session.may_administer ? [buttons(user, knownGroups)] : []),
  ];
  /** @param {RuleResource} one */
  const rule = (one) => [
    one.name,
    ...[one.principals, one.repositories, one.actions].map((list) => path(list.join(", "))),
  ];
  return [
    titled("h1", "Users", session.may_administer && newUser(knownGroups)),
    session.sso.length > 0 &&
      h("p", { class: "faint" }, "People with single sign-on need no account here. Add them or their group to a team."),
    all.length > SHOWN_MAX &&
      form(
        { role: "search" },
        (values) => location.assign(`#/users?${values}`),
        input("Filter by name", { name: "filter", value: filter }),
      ),
    table(
      ["User", "Groups", ...(session.may_administer ? ["Change"] : [])],
      matching.slice(0, SHOWN_MAX).map(row),
      empty("There is no such user."),
    ),
    matching.length > SHOWN_MAX &&
      h("p", { class: "faint" }, `${counted(matching.length - SHOWN_MAX, "more user")} are not shown.`),
    rules.length > 0 && [
      h("h2", {}, "Rights besides those of teams"),
      table(["Rule", "For", "Repositories", "Rights"], rules.map(rule)),
    ],
  ];
}

/** @param {string} name @param {string | null} known The present password, if it has just been typed. @param {() => void} done */
export function passwordForm(name, known, done) {
  const said = h("div");
  /** @param {URLSearchParams} values */
  const save = async (values) => {
    if (values.get("new") !== values.get("again")) throw new Error("The two new passwords differ.");
    await changePassword(name, known ?? values.get("old") ?? "", values.get("new") ?? "");
  };
  return form(
    { class: "login" },
    (values) => save(values).then(done, (error) => said.replaceChildren(failure(error))),
    known === null && secret("Present password", { name: "old", required: "", autocomplete: "current-password" }),
    secret("New password", { name: "new", required: "" }),
    secret("New password again", { name: "again", required: "" }),
    h("button", { type: "submit" }, "Change password"),
    said,
  );
}

/** @param {View} view */
export async function account({ session }) {
  const name = !session.access_token && session.principal.match(/^user\/(.+)/)?.[1];
  const box = h("div", { "aria-live": "polite" });
  if (name) box.append(passwordForm(name, null, () => box.replaceChildren(card("good", "Your password is changed."))));
  return [
    h("h1", {}, "Your account"),
    card(
      "",
      definitions([
        ["Name in teams", session.principal],
        ["Groups", session.groups.map((group) => `group/${group}`).join(", ")],
      ]),
    ),
    name
      ? [
          h("h2", {}, "Password"),
          h("p", { class: "faint" }, "A change ends your other sessions and your access tokens."),
          box,
        ]
      : empty("This login has no password here."),
  ];
}
