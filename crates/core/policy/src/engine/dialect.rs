//! What Gossamer adds to Rego: the names of its functions, and of the rules that mean something to a core.

use gossamer_rego::{Dialect, HostFunction, SideRule};

use crate::{presentation, routes};

pub(crate) const BLOB: &str = "oci.blob";
pub(super) const BLOB_DIGEST: &str = "oci.blob_digest";
pub(super) const MANIFEST: &str = "oci.manifest";
pub(super) const TAGS: &str = "oci.tags";
pub(crate) const REQUEST_BODY: &str = "request.body";

/// The rule by which a policy checks its own data.
pub(super) const MISTAKES: &str = "gossamer_mistakes";

/// Released versions did not have what is shadowable or ignorable here, so a policy may use those names otherwise.
pub(crate) const DIALECT: Dialect = Dialect {
    preferred_package: Some("router"),
    file: "router.rego",
    functions: &[
        HostFunction { name: BLOB, arity: 1, is_shadowable: true },
        HostFunction { name: BLOB_DIGEST, arity: 3, is_shadowable: false },
        HostFunction { name: MANIFEST, arity: 1, is_shadowable: false },
        HostFunction { name: TAGS, arity: 1, is_shadowable: false },
        HostFunction { name: REQUEST_BODY, arity: 0, is_shadowable: false },
    ],
    side_rules: &[
        SideRule { name: routes::RULE, is_constant: true, is_ignorable: false },
        SideRule { name: routes::REFUSALS_RULE, is_constant: true, is_ignorable: true },
        SideRule { name: presentation::RULE, is_constant: true, is_ignorable: true },
        SideRule { name: MISTAKES, is_constant: false, is_ignorable: false },
    ],
};
