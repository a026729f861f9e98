-- Version 6: what each repository holds, so that nobody has to count. `bytes` are those of its blobs and manifests.
ALTER TABLE repositories ADD COLUMN bytes INTEGER NOT NULL DEFAULT 0;
ALTER TABLE repositories ADD COLUMN manifests INTEGER NOT NULL DEFAULT 0;
ALTER TABLE repositories ADD COLUMN tags INTEGER NOT NULL DEFAULT 0;
UPDATE repositories SET
    bytes = coalesce((SELECT sum(b.size) FROM blob_links l JOIN blobs b ON b.digest = l.digest
            WHERE l.repository = repositories.id), 0)
        + coalesce((SELECT sum(length(c.bytes)) FROM manifests m JOIN contents c ON c.digest = m.digest
            WHERE m.repository = repositories.id), 0),
    manifests = (SELECT count(*) FROM manifests m WHERE m.repository = repositories.id),
    tags = (SELECT count(*) FROM tags t WHERE t.repository = repositories.id);
