-- What shows that the catalog, or the disk of a plugin, went back in time.

-- The sequence at which each timeline begins. Earlier events are in the timeline that has the ID of the log.
CREATE TABLE timelines (
    first INTEGER PRIMARY KEY,
    id    TEXT NOT NULL
) STRICT;

-- How many batches each plugin instance had stored when a cursor last moved.
CREATE TABLE receipts (
    subscriber TEXT NOT NULL,
    instance   TEXT NOT NULL,
    receipt    INTEGER NOT NULL,
    at         INTEGER NOT NULL,
    PRIMARY KEY (subscriber, instance)
) STRICT;
