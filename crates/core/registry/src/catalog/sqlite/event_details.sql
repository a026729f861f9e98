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
