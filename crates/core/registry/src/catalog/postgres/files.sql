-- As SQLite's. It reads no existing row and takes no lock for which readers wait.

CREATE TABLE files (
    repository    BIGINT NOT NULL,
    tag           TEXT COLLATE "C" NOT NULL,
    layer         BIGINT NOT NULL,
    sequence      BIGINT NOT NULL,
    time          BIGINT NOT NULL,
    name          BYTEA NOT NULL,
    naming        TEXT,
    manifest      TEXT NOT NULL,
    artifact_type TEXT NOT NULL,
    media_type    TEXT NOT NULL,
    digest        TEXT NOT NULL,
    size          BIGINT NOT NULL,
    package       BYTEA,
    version       BYTEA,
    facts         BYTEA,
    PRIMARY KEY (repository, tag, layer),
    FOREIGN KEY (repository, tag) REFERENCES tags (repository, name) ON DELETE CASCADE
);
CREATE INDEX files_by_name ON files (repository, name, tag, layer);
CREATE INDEX files_by_package ON files (repository, package, name, tag, layer, sequence) WHERE package IS NOT NULL;

CREATE TABLE file_lists (
    repository BIGINT PRIMARY KEY REFERENCES repositories ON DELETE CASCADE,
    unlisted   BIGINT NOT NULL
);

CREATE TABLE replaced (
    repository BIGINT NOT NULL,
    digest     TEXT COLLATE "C" NOT NULL,
    pushed     BIGINT NOT NULL,
    at         BIGINT NOT NULL,
    PRIMARY KEY (repository, digest),
    FOREIGN KEY (repository, digest) REFERENCES manifests (repository, digest) ON DELETE CASCADE
);

CREATE TABLE totals (
    prefix    TEXT COLLATE "C" PRIMARY KEY,
    bytes     BIGINT NOT NULL,
    manifests BIGINT NOT NULL,
    tags      BIGINT NOT NULL
);

-- A trigger also counts what an older core writes, which knows nothing of the table. NEW is null for a delete.
CREATE FUNCTION count_totals() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    UPDATE totals SET bytes = bytes + coalesce(NEW.bytes, 0) - OLD.bytes,
        manifests = manifests + coalesce(NEW.manifests, 0) - OLD.manifests,
        tags = tags + coalesce(NEW.tags, 0) - OLD.tags
    WHERE prefix = substr(OLD.name || '/', 1, length(prefix));
    RETURN NULL;
END
$$;

CREATE TRIGGER totals_after_change AFTER UPDATE OF bytes, manifests, tags OR DELETE ON repositories
    FOR EACH ROW EXECUTE FUNCTION count_totals();
