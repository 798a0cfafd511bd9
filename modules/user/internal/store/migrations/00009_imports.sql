-- +goose Up
-- Other modules may still have data under these IDs, so an import must not give them to anyone. Of earlier deletions, this module knows
-- only those whose events it still keeps.
CREATE TABLE deleted_accounts (id text PRIMARY KEY);
INSERT INTO deleted_accounts (id) SELECT DISTINCT key FROM events WHERE topic = 'user.deleted';

-- unused is true from an import until the account's first sign-in or change. For an earlier import, it is inferred: only an imported
-- account lacks the module's own hash, which a sign-in stores.
ALTER TABLE accounts ADD COLUMN unused boolean NOT NULL DEFAULT false;
UPDATE accounts SET unused = true
WHERE password_hash NOT LIKE '$argon2id$v=19$m=%,t=2,p=1$%' AND version = 1 AND order_sums = ''
  AND NOT EXISTS (SELECT 1 FROM sessions WHERE user_id = accounts.id);

-- +goose Down
ALTER TABLE accounts DROP COLUMN unused;
DROP TABLE deleted_accounts;
