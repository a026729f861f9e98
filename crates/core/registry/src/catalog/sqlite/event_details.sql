-- For whom a plugin made a change, and whether it moved a tag that existed. An event with neither has no row.
-- These are not columns of `events`, whose statements older cores have prepared.
CREATE TABLE event_details (
    sequence  INTEGER PRIMARY KEY REFERENCES events (sequence) ON DELETE CASCADE,
    principal TEXT,
    replaces  INTEGER NOT NULL
) STRICT;
