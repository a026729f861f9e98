-- As SQLite's.
CREATE TABLE released (
    repository TEXT COLLATE "C" NOT NULL,
    key        TEXT COLLATE "C" NOT NULL,
    name       BYTEA,
    package    BYTEA,
    version    BYTEA,
    digest     TEXT,
    changed    BIGINT NOT NULL,
    PRIMARY KEY (repository, key)
);
CREATE INDEX released_by_package ON released (repository, package, key) WHERE package IS NOT NULL;
