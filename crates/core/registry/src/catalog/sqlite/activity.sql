-- Who first pushed a manifest, and the plugin that did it for them. What an older release has stored has no row.
CREATE TABLE pushes (
    repository INTEGER NOT NULL,
    manifest   TEXT    NOT NULL,
    principal  TEXT    NOT NULL,
    plugin     TEXT,
    at         INTEGER NOT NULL,
    PRIMARY KEY (repository, manifest),
    FOREIGN KEY (repository, manifest) REFERENCES manifests (repository, digest) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;

-- `content` is the digest of the layer that was served as a file, or empty for the manifest itself.
CREATE TABLE downloads (
    repository INTEGER NOT NULL,
    manifest   TEXT    NOT NULL,
    content    TEXT    NOT NULL,
    total      INTEGER NOT NULL,
    latest     INTEGER NOT NULL,
    PRIMARY KEY (repository, manifest, content),
    FOREIGN KEY (repository, manifest) REFERENCES manifests (repository, digest) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;
