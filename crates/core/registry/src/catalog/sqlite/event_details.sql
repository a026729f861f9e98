-- For whom a plugin made a change, and whether it moved a tag that existed. An event with neither has no row.
-- These are not columns of `events`, whose statements older cores have prepared.
CREATE TABLE event_details (
    sequence  INTEGER PRIMARY KEY REFERENCES events (sequence) ON DELETE CASCADE,
    principal TEXT,
    replaces  INTEGER NOT NULL
) STRICT;

-- Where the lanes begin in an instance's backlog: the first events of those furthest behind, as JSON, and the event before
-- which all other lanes have handled theirs. NULL if that is unknown.
ALTER TABLE receipts ADD COLUMN lanes TEXT;
ALTER TABLE receipts ADD COLUMN rest INTEGER;
-- The receipt up to which `lanes` and `rest` are true. Older cores raise the receipt without keeping them so.
ALTER TABLE receipts ADD COLUMN covered INTEGER;
-- The receipt at which the next owners were given the instance's backlog. That says nothing about later batches.
ALTER TABLE receipts ADD COLUMN succeeded INTEGER;

-- The end of the log when an older core last took a repository from the instance. If the instance was gone by then,
-- nobody else has got that repository's unhandled events.
ALTER TABLE receipts ADD COLUMN stranded INTEGER;
UPDATE receipts SET stranded = last;
-- Only older cores update a row of `owners`. Later ones delete and insert it.
CREATE TRIGGER stranded_after_move AFTER UPDATE ON owners WHEN NEW.owner <> OLD.owner BEGIN
    UPDATE receipts SET stranded = (SELECT head FROM log) WHERE subscriber = OLD.subscriber AND instance = OLD.owner;
END;
