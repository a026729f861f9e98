-- The bytes that a team's repositories count more than once between them. `owned` is what their names begin with, joined
-- by spaces, and each of those has a row. The names of two teams never overlap here.
CREATE TABLE duplicates (
    start TEXT PRIMARY KEY,
    owned TEXT    NOT NULL,
    bytes INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

-- The event with which a part has last got a file of a package, and a random number of the request that has written it.
CREATE TABLE arrivals (
    package  BLOB    NOT NULL,
    part     TEXT    NOT NULL,
    sequence INTEGER NOT NULL,
    request  INTEGER NOT NULL,
    -- The last such event of any other request.
    of_other INTEGER NOT NULL DEFAULT 0,
    PRIMARY KEY (package, part)
) STRICT, WITHOUT ROWID;
CREATE INDEX arrivals_by_sequence ON arrivals (sequence);
