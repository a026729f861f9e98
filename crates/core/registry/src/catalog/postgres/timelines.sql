-- What shows that the catalog, or the disk of a plugin, went back in time.

-- The sequence at which each timeline begins. Earlier events are in the timeline that has the ID of the log.
CREATE TABLE timelines (
    first BIGINT PRIMARY KEY,
    id    TEXT NOT NULL
);

-- How many batches each plugin instance had stored when a cursor last moved.
CREATE TABLE receipts (
    subscriber TEXT COLLATE "C" NOT NULL,
    instance   TEXT COLLATE "C" NOT NULL,
    receipt    BIGINT NOT NULL,
    at         BIGINT NOT NULL,
    PRIMARY KEY (subscriber, instance)
);
