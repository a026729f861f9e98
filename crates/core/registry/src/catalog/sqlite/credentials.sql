-- Access tokens, logouts and the users of single sign-on. The catalog does not look into a record.
CREATE TABLE credentials (
    key     TEXT NOT NULL PRIMARY KEY,
    owner   TEXT NOT NULL,
    record  TEXT NOT NULL,
    -- In seconds since 1970. After that the row may be removed.
    expires BIGINT NOT NULL
);
CREATE INDEX credentials_by_owner ON credentials (owner, key);
CREATE INDEX credentials_by_expiry ON credentials (expires);
