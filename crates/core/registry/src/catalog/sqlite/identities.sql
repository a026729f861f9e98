-- What the file of each manifest in a plugin's repository is. An older core writes no row, and the foreign key follows
-- its deletes. Users' text is stored as UTF-8 bytes, as in `files`.
CREATE TABLE identities (
    repository     INTEGER NOT NULL,
    manifest       TEXT    NOT NULL,
    origin         TEXT    NOT NULL,
    package        BLOB,
    version        BLOB,
    source         BLOB,
    source_version BLOB,
    PRIMARY KEY (repository, manifest),
    FOREIGN KEY (repository, manifest) REFERENCES manifests (repository, digest) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;
