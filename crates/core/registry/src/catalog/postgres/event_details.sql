-- As SQLite's.

CREATE TABLE event_details (
    sequence  BIGINT PRIMARY KEY REFERENCES events (sequence) ON DELETE CASCADE,
    principal TEXT,
    replaces  BIGINT NOT NULL
);

ALTER TABLE receipts ADD COLUMN lanes TEXT;
ALTER TABLE receipts ADD COLUMN rest BIGINT;
ALTER TABLE receipts ADD COLUMN covered BIGINT;
ALTER TABLE receipts ADD COLUMN succeeded BIGINT;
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
