//! The event log and its delivery. Times are in RFC 3339; `since` and `until` may also be an age, such as `15m`. A
//! repository that ends in `/**` stands for all below it. A subscriber is a plugin, or `sink:` and a sink.

use serde_json::Value;

answers! {
    struct Events {
        log: String,
        events: Vec<Event>,
        /// The `after` of the next page.
        next: Option<u64>,
    }

    /// Of one that cannot be read, only sequence, size and damage are known.
    struct Event {
        sequence: u64,
        /// In a stream: unique even if the log goes back in time.
        #[serde(skip_serializing_if = "Option::is_none")]
        id: Option<String>,
        time: Option<String>,
        action: Option<String>,
        repository: Option<String>,
        digest: Option<String>,
        tag: Option<String>,
        media_type: Option<String>,
        origin: Option<Origin>,
        traceparent: Option<String>,
        bytes: u64,
        damage: Option<String>,
        /// The repository as users name it: `npm/shop` for an event of `artifacts/npm/shop/files`.
        #[doc(hidden)]
        repository_name: Option<String>,
        /// `published`, `fetched`, `attached` or `derived`.
        #[doc(hidden)]
        kind: Option<String>,
        #[doc(hidden)]
        package: Option<String>,
        #[doc(hidden)]
        version: Option<String>,
        #[doc(hidden)]
        file: Option<String>,
        /// Who made the change, or for whom a plugin made it.
        #[doc(hidden)]
        user: Option<String>,
        /// Whether the file or tag existed before.
        #[doc(hidden)]
        replaces: Option<bool>,
    }

    struct Origin {
        #[serde(skip_serializing_if = "Option::is_none")]
        principal: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        plugin: Option<String>,
    }

    struct EventDetails {
        log: String,
        event: Event,
        manifest: Option<Value>,
        subscribers: Vec<Delivery>,
    }

    struct Delivery {
        subscriber: String,
        state: String,
        attempts: Option<u32>,
        reason: Option<String>,
        /// Whether the subscriber has handled the event. Null if that is not confirmed.
        #[doc(hidden)]
        handled: Option<bool>,
    }

    struct Lanes {
        log: Log,
        subscribers: Vec<Subscriber>,
        gaps: Vec<Gap>,
        damaged: Vec<Damage>,
        unhandled: Vec<Unhandled>,
    }

    /// An instance that is not in the mesh has acknowledged events in this range, and may not have handled them.
    struct Unhandled {
        subscriber: String,
        node: String,
        first: u64,
        last: u64,
        /// The command that delivers them again.
        replay: String,
        /// What an operator should do.
        #[doc(hidden)]
        advice: String,
    }

    struct Log {
        id: String,
        head: u64,
        events: u64,
        bytes: u64,
        oldest: Option<Oldest>,
    }

    struct Oldest {
        sequence: u64,
        time: String,
    }

    struct Subscriber {
        subscriber: String,
        attached: Option<bool>,
        /// It has received everything up to this sequence.
        low: Option<u64>,
        lag: Option<u64>,
        oldest_seconds: Option<f64>,
        open_lanes: Option<usize>,
        in_flight: Option<usize>,
        waiting: Option<usize>,
        held: Vec<HeldLane>,
        dead: u64,
        due: u64,
        /// Only if the request names the subscriber.
        lanes: Option<Vec<Cursor>>,
        inboxes: Vec<Inbox>,
        /// The media types that a plugin claims.
        #[doc(hidden)]
        claims: Vec<String>,
        /// Its claims bring only the events of these repositories. Empty for all.
        #[doc(hidden)]
        claimed_repositories: Vec<String>,
        #[doc(hidden)]
        subscription: Option<Subscription>,
        /// Why the last attempt has failed, while lanes wait for the next. Only the core that delivers knows it.
        #[doc(hidden)]
        last_error: Option<String>,
    }

    /// The events that a plugin gets besides those that it claims. An event must match both lists, and an empty list
    /// matches everything.
    #[doc(hidden)]
    struct Subscription {
        media_types: Vec<String>,
        repositories: Vec<String>,
        /// Whether it includes what formats keep for themselves, such as indexes.
        derived: bool,
        limit: SubscriptionLimit,
    }

    /// What the operator allows of a subscription. Null allows everything, and an empty list nothing.
    #[doc(hidden)]
    struct SubscriptionLimit {
        media_types: Option<Vec<String>>,
        repositories: Option<Vec<String>>,
    }

    struct HeldLane {
        repository: String,
        sequence: u64,
        attempts: u32,
        cause: String,
        reason: String,
    }

    struct Cursor {
        repository: String,
        cursor: u64,
    }

    /// What an instance has accepted and not handled.
    struct Inbox {
        node: String,
        pending: u64,
        stuck: Vec<StuckEvent>,
    }

    struct StuckEvent {
        repository: String,
        sequence: u64,
        attempts: u32,
        seconds: u64,
        reason: String,
    }

    /// Events that were dropped before a subscriber received them.
    struct Gap {
        subscriber: String,
        first: u64,
        last: u64,
        events: u64,
        at: String,
    }

    struct Damage {
        sequence: u64,
        reason: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        found: Option<String>,
    }

    struct GivenUp {
        subscriber: String,
        repository: String,
        sequence: u64,
    }

    struct Forgotten {
        forgotten: String,
    }

    struct RemovedPlugin {
        removed: String,
        /// The cores that have not confirmed it.
        unheard: Vec<String>,
    }

    struct Replayed {
        replayed: u64,
        through: u64,
        /// The `after` to continue with.
        next: Option<u64>,
    }

    struct Verified {
        checked: usize,
        damaged: Vec<Damage>,
        gaps: Vec<Gap>,
        next: Option<u64>,
    }

    struct Letters {
        letters: Vec<Letter>,
        next: Option<String>,
    }

    struct Letter {
        subscriber: String,
        repository: String,
        sequence: u64,
        state: String,
        cause: String,
        attempts: u32,
        reason: String,
        since: String,
    }

    struct Redriven {
        redriven: u64,
    }

    struct Dropped {
        dropped: u64,
    }
}

requests! {
    struct EventsQuery {
        #[serde(skip_serializing_if = "Option::is_none")]
        subscriber: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        repository: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        after: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        since: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        until: Option<String>,
        /// `oldest` or `newest`.
        #[serde(skip_serializing_if = "Option::is_none")]
        order: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        limit: Option<usize>,
        /// With `false`, leaves out what formats keep for themselves, such as indexes.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Option::is_none")]
        derived: Option<bool>,
        /// The repository as users name it, such as `npm/shop`, with all its parts. Not together with `repository`.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Option::is_none")]
        name: Option<String>,
    }

    struct TailQuery {
        #[serde(skip_serializing_if = "Option::is_none")]
        subscriber: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        repository: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        after: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        since: Option<String>,
        /// With `false`, leaves out what formats keep for themselves, such as indexes.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Option::is_none")]
        derived: Option<bool>,
        /// The repository as users name it, such as `npm/shop`, with all its parts. Not together with `repository`.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Option::is_none")]
        name: Option<String>,
    }

    struct LanesQuery {
        #[serde(skip_serializing_if = "Option::is_none")]
        subscriber: Option<String>,
    }

    struct Lane {
        subscriber: String,
        repository: String,
    }

    /// Needs `after` or `since`.
    struct ReplayEvents {
        subscriber: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        repository: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        after: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        since: Option<String>,
        /// By default the end of the log.
        #[serde(skip_serializing_if = "Option::is_none")]
        through: Option<u64>,
        /// The repository as users name it, such as `npm/shop`, with all its parts. Not together with `repository`.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Option::is_none")]
        name: Option<String>,
    }

    struct VerifyEvents {
        #[serde(default)]
        after: u64,
    }

    struct LettersQuery {
        #[serde(skip_serializing_if = "Option::is_none")]
        subscriber: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        repository: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        sequence: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        after: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        limit: Option<usize>,
    }

    /// Needs `subscriber` or `all`.
    struct ChosenLetters {
        #[serde(skip_serializing_if = "Option::is_none")]
        subscriber: Option<String>,
        #[serde(default)]
        all: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        repository: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        sequence: Option<u64>,
    }
}
