//! Sessions, single sign-on and access tokens. Times are in seconds since 1970.

use std::collections::BTreeMap;

answers! {
    /// Who sends the request.
    struct Session {
        principal: String,
        groups: Vec<String>,
        /// What `${user}` stands for in access rules.
        namespace: Option<String>,
        may_administer: bool,
        may_observe: bool,
        may_list: bool,
        /// Whether the lists of repositories are open to it: with `list`, and to visitors if anything is public.
        may_browse: bool,
        /// Whether it may create or configure any repository.
        #[doc(hidden)]
        may_configure: bool,
        /// By team, the role with which it may see or manage that team.
        #[doc(hidden)]
        roles: BTreeMap<String, String>,
        /// For administrators: what a new team owns unless they say otherwise, with `{team}` for its name.
        #[doc(hidden)]
        team_patterns: Vec<String>,
        /// When the credential of the request expires.
        expires: Option<u64>,
        /// The one with which the request came.
        access_token: Option<AccessToken>,
        /// The issuers at which people can sign in.
        sso: Vec<String>,
        /// After a login: a bearer token with all rights of the credential.
        #[serde(skip_serializing_if = "Option::is_none")]
        token: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        seconds: Option<u64>,
    }

    /// The client opens `url` in a browser and keeps the rest. It must ignore a callback with another `state`.
    struct BegunSignIn {
        url: String,
        state: String,
        verifier: String,
    }

    struct AccessTokens {
        tokens: Vec<AccessToken>,
        /// The `after` of the next page.
        next: Option<String>,
    }

    struct AccessToken {
        id: String,
        name: String,
        owner: String,
        created_by: String,
        repositories: Vec<String>,
        rights: Vec<String>,
        created: u64,
        expires: u64,
        /// To within a minute.
        last_used: Option<u64>,
        /// Why it does not work at present.
        ended: Option<String>,
        /// Why it should be replaced although it works.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        warning: Option<String>,
        /// Only in the answer that creates it.
        #[serde(skip_serializing_if = "Option::is_none")]
        token: Option<String>,
    }
}

requests! {
    struct BeginSignIn {
        issuer: String,
        /// The port of 127.0.0.1 to which the browser is sent in the end, in place of the console.
        #[serde(skip_serializing_if = "Option::is_none")]
        port: Option<u16>,
    }

    /// `code` and `iss` are from the query of the callback.
    struct FinishSignIn {
        issuer: String,
        verifier: String,
        code: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        iss: Option<String>,
    }

    struct NewAccessToken {
        name: String,
        /// Makes `robot/NAME` the owner, in place of the caller. Needs `administer`.
        #[serde(skip_serializing_if = "Option::is_none")]
        robot: Option<String>,
        /// Makes `robot/TEAM/NAME` the owner, and a member of this team if it is none. The team's owners may do that.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Option::is_none")]
        team: Option<String>,
        /// Names, with `*` and `**` as in access rules.
        #[serde(default)]
        repositories: Vec<String>,
        rights: Vec<String>,
        /// 90 days by default.
        #[serde(skip_serializing_if = "Option::is_none")]
        ttl_seconds: Option<u64>,
    }

    struct AccessTokensQuery {
        /// A principal, or `*` for all. By default the caller; any other needs `observe`.
        #[serde(skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        after: Option<String>,
    }
}
