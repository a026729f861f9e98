-- Version 3: a check over each event, what it takes to trim the log, letters, backfill, owners and findings.
-- `plugin` in the cursors of version 1 is the name of a subscriber: a plugin's, or "sink:" and a name.

-- `checksum` is `Event::checksum`; NULL on what is older. `bytes` are those of the payload.
ALTER TABLE events ADD COLUMN checksum INTEGER;
ALTER TABLE events ADD COLUMN bytes INTEGER NOT NULL DEFAULT 0;
UPDATE events SET bytes = coalesce((SELECT length(c.bytes) FROM contents c WHERE c.digest = events.digest), 0);
CREATE INDEX events_by_time ON events (time);

-- What the log holds now, so that nobody has to count.
ALTER TABLE log ADD COLUMN events INTEGER NOT NULL DEFAULT 0;
ALTER TABLE log ADD COLUMN bytes INTEGER NOT NULL DEFAULT 0;
UPDATE log SET events = (SELECT count(*) FROM events), bytes = (SELECT coalesce(sum(bytes), 0) FROM events);

-- The event that put what is there, for subscribers that come later.
ALTER TABLE manifests ADD COLUMN sequence INTEGER NOT NULL DEFAULT 0;
ALTER TABLE tags ADD COLUMN sequence INTEGER NOT NULL DEFAULT 0;
UPDATE manifests SET sequence = coalesce((
    SELECT max(e.sequence) FROM repositories r JOIN events e ON e.repository = r.name
    WHERE r.id = manifests.repository AND e.digest = manifests.digest AND e.action = 'manifest-put'), 0);
UPDATE tags SET sequence = coalesce((
    SELECT max(e.sequence) FROM repositories r JOIN events e ON e.repository = r.name
    WHERE r.id = tags.repository AND e.digest = tags.digest AND e.tag = tags.name), 0);
CREATE INDEX manifests_by_sequence ON manifests (repository, sequence);
CREATE INDEX tags_by_sequence ON tags (repository, sequence);

-- Events out of their turn: dead letters, and what is delivered once more.
CREATE TABLE letters (
    subscriber TEXT    NOT NULL,
    sequence   INTEGER NOT NULL,
    repository TEXT    NOT NULL,
    state      TEXT    NOT NULL CHECK (state IN ('parked', 'due')),
    cause      TEXT    NOT NULL,
    attempts   INTEGER NOT NULL,
    reason     TEXT    NOT NULL,
    since      INTEGER NOT NULL,
    PRIMARY KEY (subscriber, sequence)
) STRICT, WITHOUT ROWID;
CREATE INDEX letters_due ON letters (subscriber, repository, sequence) WHERE state = 'due';
CREATE INDEX letters_by_sequence ON letters (sequence);
INSERT INTO letters (subscriber, sequence, repository, state, cause, attempts, reason, since)
    SELECT plugin, sequence, repository, 'parked', 'delivery', attempts, reason, 0 FROM dead_letters;
DROP TABLE dead_letters;

-- Backfills under way; `repository` and `sequence` are the last that was made due.
CREATE TABLE backfills (
    subscriber TEXT PRIMARY KEY,
    through    INTEGER NOT NULL,
    repository TEXT,
    sequence   INTEGER
) STRICT, WITHOUT ROWID;

-- Who owns what, and the fence that the owner's writes must carry.
CREATE TABLE owners (
    subscriber TEXT    NOT NULL,
    key        TEXT    NOT NULL,
    owner      TEXT    NOT NULL,
    fence      INTEGER NOT NULL,
    PRIMARY KEY (subscriber, key)
) STRICT, WITHOUT ROWID;

-- Events that were dropped although a subscriber had not passed them.
CREATE TABLE gaps (
    id         INTEGER PRIMARY KEY,
    subscriber TEXT    NOT NULL,
    first      INTEGER NOT NULL,
    last       INTEGER NOT NULL,
    events     INTEGER NOT NULL,
    at         INTEGER NOT NULL
) STRICT;

-- Events that were found to differ from what was written.
CREATE TABLE damage (
    sequence INTEGER PRIMARY KEY,
    reason   TEXT    NOT NULL,
    found    INTEGER NOT NULL
) STRICT;
