-- An undo looks for later deletions of its names.
CREATE INDEX IF NOT EXISTS deleted_tags_by_name ON deleted_tags (repository, name);
