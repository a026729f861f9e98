-- To find out whether an event still refers to the content of a manifest. Content that was left behind before is deleted by
-- the next collection.
CREATE INDEX events_by_digest ON events (digest);
