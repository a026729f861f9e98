-- As SQLite's. It reads no existing row and takes no lock for which readers wait.

CREATE TABLE pushes (
    repository BIGINT NOT NULL,
    manifest   TEXT COLLATE "C" NOT NULL,
    principal  TEXT NOT NULL,
    plugin     TEXT,
    at         BIGINT NOT NULL,
    PRIMARY KEY (repository, manifest),
    FOREIGN KEY (repository, manifest) REFERENCES manifests (repository, digest) ON DELETE CASCADE
);

CREATE TABLE downloads (
    repository BIGINT NOT NULL,
    manifest   TEXT COLLATE "C" NOT NULL,
    content    TEXT COLLATE "C" NOT NULL,
    total      BIGINT NOT NULL,
    latest     BIGINT NOT NULL,
    PRIMARY KEY (repository, manifest, content),
    FOREIGN KEY (repository, manifest) REFERENCES manifests (repository, digest) ON DELETE CASCADE
);
