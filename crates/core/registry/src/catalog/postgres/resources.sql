-- As SQLite's.

CREATE TABLE resources (
    kind     TEXT COLLATE "C" NOT NULL,
    name     TEXT COLLATE "C" NOT NULL,
    revision BIGINT NOT NULL,
    record   TEXT NOT NULL,
    PRIMARY KEY (kind, name)
);
CREATE INDEX resources_by_revision ON resources (revision);

CREATE TABLE history (
    id         BIGINT NOT NULL PRIMARY KEY,
    team       TEXT COLLATE "C",
    repository TEXT COLLATE "C",
    item       TEXT COLLATE "C" NOT NULL,
    record     TEXT NOT NULL
);
CREATE INDEX history_by_team ON history (team, id) WHERE team IS NOT NULL;
CREATE INDEX history_by_repository ON history (repository, id) WHERE repository IS NOT NULL;
CREATE INDEX history_by_item ON history (item, id);

CREATE TABLE history_cursor (sequence BIGINT NOT NULL PRIMARY KEY);

ALTER TABLE receipts ADD COLUMN stranded BIGINT;
UPDATE receipts SET stranded = last;

CREATE FUNCTION strand_backlog() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    UPDATE receipts SET stranded = (SELECT head FROM log) WHERE subscriber = OLD.subscriber AND instance = OLD.owner;
    RETURN NULL;
END
$$;

CREATE TRIGGER stranded_after_move AFTER UPDATE ON owners
    FOR EACH ROW WHEN (NEW.owner <> OLD.owner) EXECUTE FUNCTION strand_backlog();
