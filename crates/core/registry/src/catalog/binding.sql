-- One row: what ties this catalog to its store and to its mesh; see `Binding`. The ids start as the log's, so that a
-- copy from before this step gets the same ones.
CREATE TABLE binding (
    id     TEXT NOT NULL,
    origin TEXT NOT NULL,
    marked BIGINT NOT NULL,
    mesh   TEXT
);
INSERT INTO binding (id, origin, marked) SELECT id, id, 0 FROM log;
