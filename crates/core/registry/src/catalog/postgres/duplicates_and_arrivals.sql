-- As SQLite's.
CREATE TABLE duplicates (
    start TEXT COLLATE "C" PRIMARY KEY,
    owned TEXT NOT NULL,
    bytes BIGINT NOT NULL
);

CREATE TABLE arrivals (
    package  BYTEA NOT NULL,
    part     TEXT COLLATE "C" NOT NULL,
    sequence BIGINT NOT NULL,
    request  BIGINT NOT NULL,
    of_other BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (package, part)
);
CREATE INDEX arrivals_by_sequence ON arrivals (sequence);
