-- The names that a plugin's repository has published, or has served from an upstream. A row refers to its repository by
-- name, so that it outlasts the file and the repository. Users' text is stored as UTF-8 bytes, as in `files`.
--
-- A row with a digest is that of a file, and one without is that of a package. The row with an empty key stands for the
-- whole repository. `changed` is a part of the revisions of packages and repositories.
CREATE TABLE released (
    repository TEXT    NOT NULL,
    key        TEXT    NOT NULL,
    name       BLOB,
    package    BLOB,
    version    BLOB,
    digest     TEXT,
    changed    INTEGER NOT NULL,
    PRIMARY KEY (repository, key)
) STRICT, WITHOUT ROWID;
CREATE INDEX released_by_package ON released (repository, package, key) WHERE package IS NOT NULL;
