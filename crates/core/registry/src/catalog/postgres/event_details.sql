-- As SQLite's. It reads no existing row.

CREATE TABLE event_details (
    sequence  BIGINT PRIMARY KEY REFERENCES events (sequence) ON DELETE CASCADE,
    principal TEXT,
    replaces  BIGINT NOT NULL
);

ALTER TABLE receipts ADD COLUMN lanes TEXT;
ALTER TABLE receipts ADD COLUMN rest BIGINT;
ALTER TABLE receipts ADD COLUMN covered BIGINT;
ALTER TABLE receipts ADD COLUMN succeeded BIGINT;
