-- Files and objects that belong to nothing: when each was written, and when a collection first found it so.
CREATE TABLE orphans (
    location TEXT PRIMARY KEY,
    modified INTEGER NOT NULL,
    found    INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

-- What the collection at `at` removed by a rule, so that it can be undone. `tag` is empty for a manifest.
CREATE TABLE collected (
    repository INTEGER NOT NULL REFERENCES repositories ON DELETE CASCADE,
    at         INTEGER NOT NULL,
    digest     TEXT    NOT NULL,
    tag        TEXT    NOT NULL,
    media_type TEXT    NOT NULL,
    pushed     INTEGER NOT NULL,
    PRIMARY KEY (repository, at, digest, tag)
) STRICT, WITHOUT ROWID;

-- At most one row: how much an operator last allowed a collection to remove, and the digest of the rules then.
CREATE TABLE confirmations (
    rules     TEXT PRIMARY KEY,
    tags      INTEGER NOT NULL,
    manifests INTEGER NOT NULL,
    blobs     INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

CREATE INDEX blobs_damaged ON blobs (digest) WHERE damaged IS NOT NULL;
