//! The released paths of the modules that are now in the crates `gossamer-server-*`.
//!
//! Those crates also make public what only their neighbours need, so each promised item is listed here. An item with
//! `as` has another name in its crate. The `pub(crate)` lines are for the code of this crate.

pub use gossamer_server_api::api;

/// Authentication and authorisation: who sends a request, and whether `authz.rego` allows it.
pub mod access {
    pub use gossamer_server_access::access::compat::{Principal, Scoped};
    pub(crate) use gossamer_server_access::access::*;
    pub use gossamer_server_access::access::{
        Access, AccessError, Action, AdminToken, AdminTokenError, Authenticated, AuthenticationError,
        AuthzError, Config, Credentials, Holder, InvalidPrincipal, IssueError, Issued, Mode, Proofs, Rule,
        RuleAction, TOKEN_USER, Tokens, TokensConfig, User, UserKind,
    };
}

/// An operator's policy that admits or refuses pushes and pulls by what the registry knows of the artifact.
pub mod admission {
    pub use gossamer_server_gateway::admission::Config;
    pub(crate) use gossamer_server_gateway::admission::*;
}

/// What the agents of the mesh can run, as they announce it. It does not affect routing.
pub mod agents {
    pub use gossamer_server_routing::agents::{Agents, Announced, Follower};
}

/// Pull-through caches: the repositories below a prefix are those of another registry, stored as they are pulled.
pub mod cache {
    pub(crate) use gossamer_server_cache::cache::*;
    pub use gossamer_server_cache::cache::{Config, InvalidCache};
}

/// Recent decisions, kept in memory so that they can be explained, and written to a log if one is configured.
pub mod decisions {
    pub use gossamer_server_routing::decisions::{
        Chosen, Config, Decided, DecisionId, Decisions, InvalidDecisionId, Outcome, Record, Refusal, Replica,
        Request, Verdict, asked,
    };

    /// Decisions as JSON lines: sampled, masked, and written by a separate thread so that no request waits for the disk.
    pub mod log {
        pub use gossamer_server_routing::decisions::log::{Config, Rates};
    }
}

/// The plugins of the mesh as this core knows them: discovered, pulled, verified, admitted, published.
pub mod directory {
    pub use gossamer_server_gateway::overlaps::Scanner;
    pub use gossamer_server_routing::directory::{
        Active, Announced, AnnouncementState as Standing, Claim, Config, Conflicts, Difference, Directory,
        Dissent, Follower, Held, Hint, Instance, Kept, NoRoute, Obstacle, Overlaps, Part, Plugin, Route,
        Rules, Seal, Since, Snapshot, UnroutedVersion as Shelved, ask, differences,
    };
}

/// Delivers committed events to the plugins that they are for, and to sinks outside the mesh.
pub mod fanout {
    pub use gossamer_server_delivery::fanout::{
        Config, Destinations, Dispatcher, Fanout, State, Subscriber, Transport,
    };

    /// Trims the event log, and reports events that are dropped before a subscriber received them.
    pub mod retention {
        pub use gossamer_server_delivery::fanout::retention::{Config, Log, Trimmer as Keeper};
    }
}

/// Routes an artifact request: selects a plugin, evaluates its policy and answers accordingly.
pub mod gateway {
    pub use gossamer_server_gateway::gateway::compat::Gateway;
    pub use gossamer_server_gateway::gateway::{BlobAnswers, Offer, ranked};

    /// The head of a request as policies see it.
    pub mod input {
        pub use gossamer_server_gateway::gateway::compat::input;
    }
}

/// The HTTP interface: one module per part of the URL space, what they share, and the routers of both listeners.
pub mod http {
    pub use gossamer_server_http::http::compat::{AppState, mesh, public};
    pub(crate) use gossamer_server_http::http::*;

    /// `/api/v1`: the state of this core, for operators and the command line.
    pub mod admin {
        pub(crate) use gossamer_server_http::http::admin::*;
        pub use gossamer_server_http::http::compat::{Admin, admin_router as router};

        /// `/api/v1/events`: the event log of the repositories, and its delivery to subscribers.
        pub mod events {
            pub use gossamer_server_http::http::admin::events::Events;
        }
    }

    /// `/artifacts/…` and every path that no other module serves: the entrance to the gateway.
    pub mod artifacts {
        pub use gossamer_server_http::http::compat::{artifacts_router as router, mounted_hosts, offers};
    }

    /// Middleware that turns credentials on the public listener into a `Principal` and challenges clients for
    /// credentials.
    pub mod authenticate {
        pub use gossamer_server_http::http::authenticate::Until;
        pub use gossamer_server_http::http::compat::authenticate;
    }

    /// Serves stored content, with conditional requests, ranges and streamed bodies.
    pub mod content {
        pub use gossamer_server_gateway::responses::content::{blob, manifest};
    }

    /// `/livez` and `/readyz`, for supervisors and load balancers.
    pub mod health {
        pub use gossamer_server_http::http::health::router;
    }

    /// `GET /metrics`: the metrics of this process in the Prometheus text format.
    pub mod metrics {
        pub use gossamer_server_http::http::metrics::{count, install, show};
    }

    /// Errors as `application/problem+json` (RFC 9457).
    pub mod problem {
        pub use gossamer_server_gateway::responses::problem::{CHALLENGE, DECISION, Problem};
    }

    /// Evaluates preconditions and ranges: which part of a representation to send, if any (RFC 9110 sections 13, 14).
    pub mod ranges {
        pub use gossamer_server_gateway::responses::ranges::{Wanted, wanted};
    }

    /// `/token`: the core as the token server of Docker's protocol.
    pub mod token {
        pub use gossamer_server_http::http::compat::token_router as router;
    }

    /// The OCI distribution API, `/v2/`: parses, authorises and answers requests.
    pub mod v2 {
        pub use gossamer_server_http::http::compat::v2_router as router;
        pub use gossamer_server_http::http::v2::{Settings, V2};
    }
}

/// Answers nodes that need a certificate: join, confirm, renew, and come back.
pub mod issuer {
    pub(crate) use gossamer_server_issuer::issuer::*;
    pub use gossamer_server_issuer::issuer::{
        Issuer, Lifetimes, OpenError, OverlapTooShort, TOKEN_LIFETIME_MAX, TokenError,
    };

    /// Roots and intermediates: rotation of the root, and certificates for the cores that issue below it.
    pub mod delegation {
        pub use gossamer_server_issuer::issuer::delegation::{AuthorityStatus as Standing, RotationError};
    }

    /// How an additional core joins a mesh: with a core token, and its own authority below the root.
    pub mod entering {
        pub(crate) use gossamer_server_issuer::issuer::entering::*;
        pub use gossamer_server_issuer::issuer::entering::{EnterError, cores, enter, token};
    }

    /// Evicts nodes from the mesh before their certificates expire, and learns of nodes that other cores evicted.
    pub mod evicting {
        pub use gossamer_server_issuer::issuer::evicting::EvictError;
    }

    /// Renews the core's own certificate with its own authority, for as long as the core runs.
    pub mod own {
        pub use gossamer_server_issuer::issuer::own::keep;
    }

    /// Tells every member whom to trust: at once when that changes, and once whenever a member starts.
    pub mod sharing {
        pub use gossamer_server_issuer::issuer::sharing::keep;
    }

    /// Nodes that join with the identity which their platform gave them: a JWT of Kubernetes, Nomad or any OIDC issuer.
    pub mod workloads {
        pub(crate) use gossamer_server_issuer::issuer::workloads::*;
        pub use gossamer_server_issuer::issuer::workloads::{Config, InvalidJoin, Rule};
    }
}

/// The two listeners of a core: HTTP for clients, and HTTP/2 over mutual TLS for the mesh.
pub mod listeners {
    pub use gossamer_server_base::extensions::ClientAddress;
    pub use gossamer_server_gateway::listeners::{Config, Listener, ListenerKind, Secured};

    /// Raises the limit on open files: each connection needs one descriptor, and often a second for a file or a plugin.
    pub mod descriptors {
        pub use gossamer_server_gateway::listeners::descriptors::raise_limit;
    }

    /// TLS for clients: a certificate that is reloaded when it changes, and optional client certificates.
    pub mod tls {
        pub use gossamer_server_gateway::listeners::tls::{Clients, Config, Tls, TlsError};
    }
}

/// HTTP/2 over mutual TLS to plugin instances, with pooled connections and bodies streamed in both directions.
pub mod proxy {
    pub use gossamer_server_routing::proxy::{
        Config, Failed, InstanceHealth as Standing, Limits, Pass, Pool, Reached, Rejected, ResumedBody,
        SendError,
    };

    /// Decides which instances may get requests, from the outcome of earlier ones. Pure: owns no clock, socket or task.
    pub mod breakers {
        pub use gossamer_server_routing::proxy::breakers::{
            Breakers, Cause, Config, Incarnation, Input, InstanceHealth as Standing, Outcome, Output,
        };
    }

    /// Limits how many requests may be retried, so that retries do not multiply a problem. Pure: owns no clock.
    pub mod budget {
        pub use gossamer_server_routing::proxy::budget::{Budget, Config, Input, Output};
    }

    /// Determines which headers cross the gateway in each direction, and adds the gateway's own.
    pub mod headers {
        pub use gossamer_server_routing::proxy::headers::{
            ClientSide, add_forwarded, ensure_traceparent, strip_client_only, strip_hop_by_hop,
        };
    }

    /// Limits the concurrent requests of each plugin. Requests beyond the limit wait in a short queue, for a short time.
    pub mod limits {
        pub use gossamer_server_routing::proxy::limits::{Limits, Pass, Rejected};
    }
}

/// Sinks outside the mesh as subscribers: which events they receive, and how.
pub mod sinks {
    pub use gossamer_server_delivery::sinks::Sinks;
}

/// Versions that are being tried out: pins, canaries and shadows, as operators planned them.
pub mod trials {
    pub use gossamer_server_routing::trials::{
        AskError, Candidate, Differences, Noted, PlanTable, Plans, Shadows, Stamp, Trials, Worker as Keeper,
        canary_for, pins,
    };
}
