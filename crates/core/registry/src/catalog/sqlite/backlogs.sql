-- The range of the events that a plugin instance may have stored and not handled. NULL if there are none.
ALTER TABLE receipts ADD COLUMN first INTEGER;
ALTER TABLE receipts ADD COLUMN last INTEGER;
-- The receipt for which the instance has last reported that range. NULL for an instance that makes no reports.
ALTER TABLE receipts ADD COLUMN reported INTEGER;
-- The media types and repositories of which a plugin has had what exists. NULL if that is unknown.
ALTER TABLE low_water_marks ADD COLUMN selection TEXT;
