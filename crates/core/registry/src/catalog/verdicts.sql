-- What formats have said of the versions whose packages an advisory or a block names. The catalog does not look into a
-- record. Guards go by these while a format is down.
CREATE TABLE verdicts (
    -- A digest of the format, the package and the version.
    key    TEXT NOT NULL PRIMARY KEY,
    record TEXT NOT NULL
);
