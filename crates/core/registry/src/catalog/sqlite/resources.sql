-- What administrators change while the registry runs, such as users and teams. The catalog does not look into a record.
CREATE TABLE resources (
    kind     TEXT   NOT NULL,
    name     TEXT   NOT NULL,
    -- Higher than every revision before it.
    revision BIGINT NOT NULL,
    record   TEXT   NOT NULL,
    PRIMARY KEY (kind, name)
);
CREATE INDEX resources_by_revision ON resources (revision);

-- Who did what. It outlasts the event log. An entry about a resource has no repository.
CREATE TABLE history (
    id         BIGINT NOT NULL PRIMARY KEY,
    team       TEXT,
    repository TEXT,
    -- The tag or the resource that has changed.
    item       TEXT   NOT NULL,
    record     TEXT   NOT NULL
);
CREATE INDEX history_by_team ON history (team, id) WHERE team IS NOT NULL;
CREATE INDEX history_by_repository ON history (repository, id) WHERE repository IS NOT NULL;
CREATE INDEX history_by_item ON history (item, id);

-- One row: the last event that was considered for `history`.
CREATE TABLE history_cursor (sequence BIGINT NOT NULL PRIMARY KEY);

-- The end of the log when an older core last took a repository from the instance. If the instance was gone by then,
-- nobody else has got that repository's unhandled events.
ALTER TABLE receipts ADD COLUMN stranded INTEGER;
UPDATE receipts SET stranded = last;
-- Only older cores update a row of `owners`. Later ones delete and insert it.
CREATE TRIGGER stranded_after_move AFTER UPDATE ON owners WHEN NEW.owner <> OLD.owner BEGIN
    UPDATE receipts SET stranded = (SELECT head FROM log) WHERE subscriber = OLD.subscriber AND instance = OLD.owner;
END;
