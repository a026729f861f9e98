-- As SQLite's.

CREATE TABLE deleted_manifests (
    repository TEXT COLLATE "C" NOT NULL,
    digest     TEXT COLLATE "C" NOT NULL,
    at         BIGINT NOT NULL,
    deleted_by TEXT NOT NULL,
    principal  TEXT NOT NULL,
    is_implied BIGINT NOT NULL,
    subject    TEXT COLLATE "C",
    media_type TEXT NOT NULL,
    pushed     BIGINT NOT NULL,
    PRIMARY KEY (repository, digest)
);
CREATE INDEX deleted_manifests_by_digest ON deleted_manifests (digest);
CREATE INDEX deleted_manifests_by_subject ON deleted_manifests (subject, repository) WHERE subject IS NOT NULL;
CREATE INDEX deleted_manifests_by_time ON deleted_manifests (deleted_by, at);

CREATE TABLE deleted_references (
    repository TEXT COLLATE "C" NOT NULL,
    manifest   TEXT COLLATE "C" NOT NULL,
    target     TEXT COLLATE "C" NOT NULL,
    is_blob    BIGINT NOT NULL,
    PRIMARY KEY (repository, manifest, target),
    FOREIGN KEY (repository, manifest) REFERENCES deleted_manifests (repository, digest) ON DELETE CASCADE
);
CREATE INDEX deleted_references_by_target ON deleted_references (target, repository);

CREATE TABLE deleted_tags (
    repository TEXT COLLATE "C" NOT NULL,
    digest     TEXT COLLATE "C" NOT NULL,
    name       TEXT COLLATE "C" NOT NULL,
    at         BIGINT NOT NULL,
    deleted_by TEXT NOT NULL,
    principal  TEXT NOT NULL,
    is_implied BIGINT NOT NULL,
    subject    TEXT COLLATE "C",
    media_type TEXT NOT NULL,
    moved      BIGINT NOT NULL,
    file       BYTEA,
    package    BYTEA,
    version    BYTEA,
    stand_in   TEXT,
    PRIMARY KEY (repository, digest, name)
);
CREATE INDEX deleted_tags_by_subject ON deleted_tags (subject, repository) WHERE subject IS NOT NULL;
CREATE INDEX deleted_tags_by_time ON deleted_tags (deleted_by, at);

CREATE TABLE deleted_repository (
    id         BIGINT PRIMARY KEY REFERENCES repositories ON DELETE CASCADE,
    name       TEXT NOT NULL,
    deleted_by TEXT NOT NULL,
    principal  TEXT NOT NULL
);

CREATE TABLE untagged (
    repository BIGINT NOT NULL,
    digest     TEXT COLLATE "C" NOT NULL,
    at         BIGINT NOT NULL,
    PRIMARY KEY (repository, digest),
    FOREIGN KEY (repository, digest) REFERENCES manifests (repository, digest) ON DELETE CASCADE
);
INSERT INTO untagged (repository, digest, at)
SELECT m.repository, m.digest, r.active FROM repositories r JOIN manifests m ON m.repository = r.id
WHERE r.name NOT LIKE 'artifacts/%'
    AND NOT EXISTS (SELECT 1 FROM tags t WHERE t.repository = m.repository AND t.digest = m.digest);

INSERT INTO deleted_manifests (repository, digest, at, deleted_by, principal, is_implied, media_type, pushed)
SELECT r.name, c.digest, max(c.at), 'rule', 'collector', 0, max(c.media_type), max(c.pushed)
FROM collected c JOIN repositories r ON r.id = c.repository WHERE c.tag = '' AND r.name <> '' GROUP BY r.name, c.digest;
INSERT INTO deleted_tags (repository, digest, name, at, deleted_by, principal, is_implied, media_type, moved, stand_in)
SELECT r.name, c.digest, c.tag, max(c.at), 'rule', 'collector', 0, max(c.media_type), max(c.pushed), max(s.tag)
FROM collected c JOIN repositories r ON r.id = c.repository
LEFT JOIN collected s ON s.repository = c.repository AND s.at = c.at AND s.digest = c.digest AND s.pushed = -1
WHERE c.tag <> '' AND c.pushed <> -1 AND r.name <> '' GROUP BY r.name, c.digest, c.tag;
