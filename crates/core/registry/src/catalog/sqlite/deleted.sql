-- What was deleted, for as long as it can be brought back. Repositories are named, since they may be deleted too.
-- `deleted_by` is `user`, `rule` or `upkeep`. `subject` is the manifest to which it was attached, and `is_implied` says
-- that nobody has asked for this very deletion.
CREATE TABLE deleted_manifests (
    repository TEXT NOT NULL,
    digest     TEXT NOT NULL,
    at         INTEGER NOT NULL,
    deleted_by TEXT NOT NULL,
    principal  TEXT NOT NULL,
    is_implied INTEGER NOT NULL,
    subject    TEXT,
    media_type TEXT NOT NULL,
    pushed     INTEGER NOT NULL,
    PRIMARY KEY (repository, digest)
) STRICT, WITHOUT ROWID;
CREATE INDEX deleted_manifests_by_digest ON deleted_manifests (digest);
CREATE INDEX deleted_manifests_by_subject ON deleted_manifests (subject, repository) WHERE subject IS NOT NULL;
CREATE INDEX deleted_manifests_by_time ON deleted_manifests (deleted_by, at);

-- `is_blob` is set only for a blob that the repository had, because an undo gives it to the repository again.
CREATE TABLE deleted_references (
    repository TEXT NOT NULL,
    manifest   TEXT NOT NULL,
    target     TEXT NOT NULL,
    is_blob    INTEGER NOT NULL,
    PRIMARY KEY (repository, manifest, target),
    FOREIGN KEY (repository, manifest) REFERENCES deleted_manifests (repository, digest) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;
CREATE INDEX deleted_references_by_target ON deleted_references (target, repository);

-- `stand_in` is the tag of the empty file that keeps the name taken. Users' text is stored as bytes, as in `files`.
CREATE TABLE deleted_tags (
    repository TEXT NOT NULL,
    digest     TEXT NOT NULL,
    name       TEXT NOT NULL,
    at         INTEGER NOT NULL,
    deleted_by TEXT NOT NULL,
    principal  TEXT NOT NULL,
    is_implied INTEGER NOT NULL,
    subject    TEXT,
    media_type TEXT NOT NULL,
    moved      INTEGER NOT NULL,
    file       BLOB,
    package    BLOB,
    version    BLOB,
    stand_in   TEXT,
    PRIMARY KEY (repository, digest, name)
) STRICT, WITHOUT ROWID;
CREATE INDEX deleted_tags_by_subject ON deleted_tags (subject, repository) WHERE subject IS NOT NULL;
CREATE INDEX deleted_tags_by_time ON deleted_tags (deleted_by, at);

-- The name and the deleter of the repository whose rows are being removed in slices.
CREATE TABLE deleted_repository (
    id         INTEGER PRIMARY KEY REFERENCES repositories ON DELETE CASCADE,
    name       TEXT NOT NULL,
    deleted_by TEXT NOT NULL,
    principal  TEXT NOT NULL
) STRICT;

-- When an image last lost a tag. For earlier losses, the repository's last push is the closest known time.
CREATE TABLE untagged (
    repository INTEGER NOT NULL,
    digest     TEXT NOT NULL,
    at         INTEGER NOT NULL,
    PRIMARY KEY (repository, digest),
    FOREIGN KEY (repository, digest) REFERENCES manifests (repository, digest) ON DELETE CASCADE
) STRICT, WITHOUT ROWID;
INSERT INTO untagged (repository, digest, at)
SELECT m.repository, m.digest, r.active FROM repositories r JOIN manifests m ON m.repository = r.id
WHERE r.name NOT LIKE 'artifacts/%'
    AND NOT EXISTS (SELECT 1 FROM tags t WHERE t.repository = m.repository AND t.digest = m.digest);

-- The clean-ups of the last week can still be undone. Only older cores use `collected` from here on.
INSERT INTO deleted_manifests (repository, digest, at, deleted_by, principal, is_implied, media_type, pushed)
SELECT r.name, c.digest, max(c.at), 'rule', 'collector', 0, max(c.media_type), max(c.pushed)
FROM collected c JOIN repositories r ON r.id = c.repository WHERE c.tag = '' AND r.name <> '' GROUP BY r.name, c.digest;
INSERT INTO deleted_tags (repository, digest, name, at, deleted_by, principal, is_implied, media_type, moved, stand_in)
SELECT r.name, c.digest, c.tag, max(c.at), 'rule', 'collector', 0, max(c.media_type), max(c.pushed), max(s.tag)
FROM collected c JOIN repositories r ON r.id = c.repository
LEFT JOIN collected s ON s.repository = c.repository AND s.at = c.at AND s.digest = c.digest AND s.pushed = -1
WHERE c.tag <> '' AND c.pushed <> -1 AND r.name <> '' GROUP BY r.name, c.digest, c.tag;
