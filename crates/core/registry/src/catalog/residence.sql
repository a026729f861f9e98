-- Whether the registry lives here, for who moves it: NULL if it does; see `RelocationState`.
ALTER TABLE log ADD COLUMN residence TEXT;
