-- Version 1. As SQLite's: digests, names and media types are their text, in byte order; times are microseconds
-- since 1970.

CREATE TABLE repositories (
    id     BIGINT PRIMARY KEY GENERATED ALWAYS AS IDENTITY,
    name   TEXT COLLATE "C" NOT NULL UNIQUE,
    active BIGINT NOT NULL DEFAULT 0
);

-- What the store has. `touched` is when it was last linked or let go; `location` is the object that holds it, if
-- there are objects; `scrubbed` is when it was last hashed again.
CREATE TABLE blobs (
    digest   TEXT COLLATE "C" PRIMARY KEY,
    size     BIGINT NOT NULL,
    touched  BIGINT NOT NULL,
    location TEXT COLLATE "C",
    scrubbed BIGINT NOT NULL DEFAULT 0,
    damaged  BIGINT
);
CREATE INDEX blobs_by_location ON blobs (location);
CREATE INDEX blobs_by_scrub ON blobs (scrubbed);

-- What a repository has of it. `linked` is when a push first needed it, `touched` when one last did.
CREATE TABLE blob_links (
    repository BIGINT NOT NULL REFERENCES repositories ON DELETE CASCADE,
    digest     TEXT COLLATE "C" NOT NULL REFERENCES blobs,
    touched    BIGINT NOT NULL,
    linked     BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (repository, digest)
);
CREATE INDEX blob_links_by_digest ON blob_links (digest, repository);

CREATE TABLE contents (
    digest TEXT COLLATE "C" PRIMARY KEY,
    bytes  BYTEA NOT NULL
);

CREATE TABLE manifests (
    repository    BIGINT NOT NULL REFERENCES repositories ON DELETE CASCADE,
    digest        TEXT COLLATE "C" NOT NULL REFERENCES contents (digest),
    media_type    TEXT NOT NULL,
    artifact_type TEXT,
    pushed        BIGINT NOT NULL,
    sequence      BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (repository, digest)
);
CREATE INDEX manifests_by_sequence ON manifests (repository, sequence);
CREATE INDEX manifests_by_digest ON manifests (digest);

CREATE TABLE manifest_references (
    repository BIGINT NOT NULL,
    manifest   TEXT COLLATE "C" NOT NULL,
    target     TEXT COLLATE "C" NOT NULL,
    PRIMARY KEY (repository, manifest, target),
    FOREIGN KEY (repository, manifest) REFERENCES manifests (repository, digest) ON DELETE CASCADE
);
CREATE INDEX manifest_references_by_target ON manifest_references (repository, target);

CREATE TABLE tags (
    repository BIGINT NOT NULL,
    name       TEXT COLLATE "C" NOT NULL,
    digest     TEXT COLLATE "C" NOT NULL,
    moved      BIGINT NOT NULL,
    sequence   BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (repository, name),
    FOREIGN KEY (repository, digest) REFERENCES manifests (repository, digest) ON DELETE CASCADE
);
CREATE INDEX tags_by_digest ON tags (repository, digest);
CREATE INDEX tags_by_sequence ON tags (repository, sequence);

CREATE TABLE referrers (
    repository    BIGINT NOT NULL,
    subject       TEXT COLLATE "C" NOT NULL,
    digest        TEXT COLLATE "C" NOT NULL,
    artifact_type TEXT,
    descriptor    TEXT NOT NULL,
    PRIMARY KEY (repository, subject, digest),
    FOREIGN KEY (repository, digest) REFERENCES manifests (repository, digest) ON DELETE CASCADE
);
CREATE INDEX referrers_by_digest ON referrers (repository, digest);

CREATE TABLE uploads (
    id         TEXT COLLATE "C" PRIMARY KEY,
    repository TEXT COLLATE "C" NOT NULL,
    principal  TEXT NOT NULL,
    algorithm  TEXT NOT NULL,
    size       BIGINT NOT NULL,
    touched    BIGINT NOT NULL
);
CREATE INDEX uploads_by_repository ON uploads (repository);

-- The objects that hold what an upload has so far, in order.
CREATE TABLE upload_parts (
    upload TEXT COLLATE "C" NOT NULL REFERENCES uploads ON DELETE CASCADE,
    start  BIGINT NOT NULL,
    bytes  BIGINT NOT NULL,
    object TEXT COLLATE "C" NOT NULL,
    PRIMARY KEY (upload, start)
);

-- Objects that nothing may link any more: they are being removed.
CREATE TABLE removals (
    object TEXT COLLATE "C" PRIMARY KEY,
    at     BIGINT NOT NULL
);

-- Work that one core at a time does, until its time is over.
CREATE TABLE leases (
    name   TEXT COLLATE "C" PRIMARY KEY,
    holder TEXT NOT NULL,
    until  BIGINT NOT NULL
);

-- One row. Whoever appends holds the writers' lock, so sequences are without gaps and in the order of commits.
CREATE TABLE log (
    one    BIGINT PRIMARY KEY CHECK (one = 1),
    head   BIGINT NOT NULL,
    id     TEXT NOT NULL,
    events BIGINT NOT NULL DEFAULT 0,
    bytes  BIGINT NOT NULL DEFAULT 0
);
INSERT INTO log (one, head, id) VALUES (1, 0, replace(gen_random_uuid()::text, '-', ''));

CREATE TABLE events (
    sequence    BIGINT PRIMARY KEY,
    repository  TEXT COLLATE "C" NOT NULL,
    action      TEXT NOT NULL,
    digest      TEXT COLLATE "C" NOT NULL,
    tag         TEXT COLLATE "C",
    media_type  TEXT,
    plugin      TEXT,
    principal   TEXT,
    time        BIGINT NOT NULL,
    traceparent TEXT,
    checksum    BIGINT,
    bytes       BIGINT NOT NULL DEFAULT 0,
    CHECK ((plugin IS NULL) <> (principal IS NULL))
);
CREATE INDEX events_by_repository ON events (repository, sequence);
CREATE INDEX events_by_time ON events (time);

CREATE TABLE low_water_marks (
    plugin   TEXT COLLATE "C" PRIMARY KEY,
    sequence BIGINT NOT NULL
);

CREATE TABLE lane_cursors (
    plugin     TEXT COLLATE "C" NOT NULL,
    repository TEXT COLLATE "C" NOT NULL,
    sequence   BIGINT NOT NULL,
    PRIMARY KEY (plugin, repository)
);

CREATE TABLE letters (
    subscriber TEXT COLLATE "C" NOT NULL,
    sequence   BIGINT NOT NULL,
    repository TEXT COLLATE "C" NOT NULL,
    state      TEXT NOT NULL CHECK (state IN ('parked', 'due')),
    cause      TEXT NOT NULL,
    attempts   BIGINT NOT NULL,
    reason     TEXT NOT NULL,
    since      BIGINT NOT NULL,
    PRIMARY KEY (subscriber, sequence)
);
CREATE INDEX letters_due ON letters (subscriber, repository, sequence) WHERE state = 'due';
CREATE INDEX letters_by_sequence ON letters (sequence);

CREATE TABLE backfills (
    subscriber TEXT COLLATE "C" PRIMARY KEY,
    through    BIGINT NOT NULL,
    repository TEXT COLLATE "C",
    sequence   BIGINT
);

CREATE TABLE owners (
    subscriber TEXT COLLATE "C" NOT NULL,
    key        TEXT COLLATE "C" NOT NULL,
    owner      TEXT NOT NULL,
    fence      BIGINT NOT NULL,
    PRIMARY KEY (subscriber, key)
);

CREATE TABLE gaps (
    id         BIGINT PRIMARY KEY GENERATED ALWAYS AS IDENTITY,
    subscriber TEXT COLLATE "C" NOT NULL,
    first      BIGINT NOT NULL,
    last       BIGINT NOT NULL,
    events     BIGINT NOT NULL,
    at         BIGINT NOT NULL
);

CREATE TABLE damage (
    sequence BIGINT PRIMARY KEY,
    reason   TEXT NOT NULL,
    found    BIGINT NOT NULL
);
