-- Only a core of 0.2.0 moved a key by an update, and none runs on this catalog now.
DROP FUNCTION IF EXISTS strand_backlog CASCADE;

-- What was confirmed for retention rules does not hold without them. This is the digest of none.
DELETE FROM confirmations WHERE rules <> 'sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855';
