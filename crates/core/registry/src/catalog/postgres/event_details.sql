-- As SQLite's. It reads no existing row and takes no lock for which readers wait.

CREATE TABLE event_details (
    sequence  BIGINT PRIMARY KEY REFERENCES events (sequence) ON DELETE CASCADE,
    principal TEXT,
    replaces  BIGINT NOT NULL
);
