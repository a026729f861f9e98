-- Version 4: what a collector and a scrub must know, blobs and uploads in objects, and work that is shared.

-- `location` is the object that holds a blob, if there are objects; `scrubbed` when it was last hashed again, and
-- `damaged` when it was found not to be what it was.
ALTER TABLE blobs ADD COLUMN location TEXT;
ALTER TABLE blobs ADD COLUMN scrubbed INTEGER NOT NULL DEFAULT 0;
ALTER TABLE blobs ADD COLUMN damaged INTEGER;
CREATE INDEX blobs_by_location ON blobs (location) WHERE location IS NOT NULL;
CREATE INDEX blobs_by_scrub ON blobs (scrubbed);

-- `linked` is when a push first needed the blob; `touched` is when one last did.
ALTER TABLE blob_links ADD COLUMN linked INTEGER NOT NULL DEFAULT 0;
UPDATE blob_links SET linked = touched;

-- When a push was last at the repository.
ALTER TABLE repositories ADD COLUMN active INTEGER NOT NULL DEFAULT 0;

CREATE INDEX manifests_by_digest ON manifests (digest);
CREATE INDEX uploads_by_repository ON uploads (repository);

-- The objects that hold what an upload has so far, in order.
CREATE TABLE upload_parts (
    upload TEXT    NOT NULL REFERENCES uploads ON DELETE CASCADE,
    start  INTEGER NOT NULL,
    bytes  INTEGER NOT NULL,
    object TEXT    NOT NULL,
    PRIMARY KEY (upload, start)
) STRICT, WITHOUT ROWID;

-- Objects that nothing may link any more: they are being removed.
CREATE TABLE removals (
    object TEXT PRIMARY KEY,
    at     INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

-- Work that one core at a time does, until its time is over.
CREATE TABLE leases (
    name   TEXT PRIMARY KEY,
    holder TEXT NOT NULL,
    until  INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
