-- Only a core of 0.2.0 moved a key by an update, and none runs on this catalog now.
DROP FUNCTION IF EXISTS strand_backlog CASCADE;

-- What was confirmed for retention rules does not hold without them. This is the digest of none.
DELETE FROM confirmations WHERE rules <> 'sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855';

-- The clean-ups that it had were copied to the tables of what was deleted.
DROP TABLE IF EXISTS collected;

-- The first releases have written no records of plugins, but the event log names those that subscribe to it. Such a record
-- says that the plugin exists, and nothing else.
INSERT INTO credentials (key, owner, record, expires)
SELECT 'plugin/' || plugin, '', '{"last_good":{"since_ms":0,"announcement":null}}', 9223372036854775807
FROM (SELECT plugin FROM low_water_marks UNION SELECT plugin FROM lane_cursors) subscribers
WHERE plugin NOT LIKE '%:%' ON CONFLICT DO NOTHING;

-- Only administrators could set the guard of a pattern, so the owners of a team must not be able to lift one that exists.
INSERT INTO resources (kind, name, revision, record)
SELECT 'administered-guard', name, revision, '{}' FROM resources WHERE kind = 'guard' AND name LIKE '%*%'
ON CONFLICT DO NOTHING;
