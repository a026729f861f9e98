-- As SQLite's. It reads no existing row and takes no lock for which readers wait.

CREATE TABLE identities (
    repository     BIGINT NOT NULL,
    manifest       TEXT COLLATE "C" NOT NULL,
    origin         TEXT NOT NULL,
    package        BYTEA,
    version        BYTEA,
    source         BYTEA,
    source_version BYTEA,
    PRIMARY KEY (repository, manifest),
    FOREIGN KEY (repository, manifest) REFERENCES manifests (repository, digest) ON DELETE CASCADE
);
