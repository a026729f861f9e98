-- Files and objects that belong to nothing: when each was written, and when a collection first found it so.
CREATE TABLE orphans (
    location TEXT COLLATE "C" PRIMARY KEY,
    modified BIGINT NOT NULL,
    found    BIGINT NOT NULL
);

-- What the collection at `at` removed by a rule, so that it can be undone. `tag` is empty for a manifest.
CREATE TABLE collected (
    repository BIGINT NOT NULL REFERENCES repositories ON DELETE CASCADE,
    at         BIGINT NOT NULL,
    digest     TEXT COLLATE "C" NOT NULL,
    tag        TEXT COLLATE "C" NOT NULL,
    media_type TEXT COLLATE "C" NOT NULL,
    pushed     BIGINT NOT NULL,
    PRIMARY KEY (repository, at, digest, tag)
);

-- At most one row: how much an operator last allowed a collection to remove, and the digest of the rules then.
CREATE TABLE confirmations (
    rules     TEXT COLLATE "C" PRIMARY KEY,
    tags      BIGINT NOT NULL,
    manifests BIGINT NOT NULL,
    blobs     BIGINT NOT NULL
);

CREATE INDEX blobs_damaged ON blobs (digest) WHERE damaged IS NOT NULL;
