-- Files, which are derived from tags and manifests, and the counters of quotas.

-- One row for each titled layer of a tagged manifest. `sequence` is the tag's. Users' text is stored as UTF-8 bytes, so
-- that it sorts alike in both databases, whatever their encoding.
CREATE TABLE files (
    repository    INTEGER NOT NULL,
    tag           TEXT    NOT NULL,
    layer         INTEGER NOT NULL,
    sequence      INTEGER NOT NULL,
    time          INTEGER NOT NULL,
    name          BLOB    NOT NULL,
    naming        TEXT,
    manifest      TEXT    NOT NULL,
    artifact_type TEXT    NOT NULL,
    media_type    TEXT    NOT NULL,
    digest        TEXT    NOT NULL,
    size          INTEGER NOT NULL,
    package       BLOB,
    version       BLOB,
    facts         BLOB,
    PRIMARY KEY (repository, tag, layer),
    FOREIGN KEY (repository, tag) REFERENCES tags (repository, name) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;
CREATE INDEX files_by_name ON files (repository, name, tag, layer);
CREATE INDEX files_by_package ON files (repository, package, name, tag, layer, sequence) WHERE package IS NOT NULL;

-- The tags with a sequence below `unlisted` have their rows in `files`. A missing row means 0.
CREATE TABLE file_lists (
    repository INTEGER PRIMARY KEY REFERENCES repositories ON DELETE CASCADE,
    unlisted   INTEGER NOT NULL
) STRICT;

-- Manifests from which a commit of files took a tag. The row is void once the manifest has another `pushed`.
CREATE TABLE replaced (
    repository INTEGER NOT NULL,
    digest     TEXT    NOT NULL,
    pushed     INTEGER NOT NULL,
    at         INTEGER NOT NULL,
    PRIMARY KEY (repository, digest),
    FOREIGN KEY (repository, digest) REFERENCES manifests (repository, digest) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;

-- The usage of the repositories whose name, with a slash appended, begins with `prefix`. A repository is created empty.
CREATE TABLE totals (
    prefix    TEXT PRIMARY KEY,
    bytes     INTEGER NOT NULL,
    manifests INTEGER NOT NULL,
    tags      INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

CREATE TRIGGER totals_after_update AFTER UPDATE OF bytes, manifests, tags ON repositories BEGIN
    UPDATE totals SET bytes = bytes + NEW.bytes - OLD.bytes, manifests = manifests + NEW.manifests - OLD.manifests,
        tags = tags + NEW.tags - OLD.tags
    WHERE prefix = substr(OLD.name || '/', 1, length(prefix));
END;

CREATE TRIGGER totals_after_delete AFTER DELETE ON repositories BEGIN
    UPDATE totals SET bytes = bytes - OLD.bytes, manifests = manifests - OLD.manifests, tags = tags - OLD.tags
    WHERE prefix = substr(OLD.name || '/', 1, length(prefix));
END;
