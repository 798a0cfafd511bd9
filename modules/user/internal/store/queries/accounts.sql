-- name: Account :one
SELECT * FROM accounts WHERE id = $1;

-- name: AccountByEmail :one
SELECT * FROM accounts WHERE email_key = $1;

-- name: AccountsAfter :many
SELECT * FROM accounts WHERE id > $1 ORDER BY id LIMIT $2;

-- name: InsertAccount :exec
INSERT INTO accounts (id, name, email, email_key, password_hash, admin, version, created_at, updated_at, roles, verified_email)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11);

-- name: SaveAccount :exec
UPDATE accounts
SET name = $2, email = $3, email_key = $4, password_hash = $5, admin = $6, version = $7, updated_at = $8, roles = $9,
  verified_email = $10, email_unconfirmed = $11, pending_email = $12, pending_email_confirmed = $13, suspended = $14,
  factors = $15, unused = $16
WHERE id = $1;

-- name: RemoveAccount :exec
DELETE FROM accounts WHERE id = $1;

-- name: RecordDeletedAccount :exec
INSERT INTO deleted_accounts (id) VALUES ($1) ON CONFLICT (id) DO NOTHING;

-- name: PutImportedAccount :exec
INSERT INTO accounts (id, name, email, email_key, password_hash, admin, version, created_at, updated_at, roles, verified_email, suspended, unused)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, true)
ON CONFLICT (id) DO UPDATE SET name = excluded.name, password_hash = excluded.password_hash, version = excluded.version,
  created_at = excluded.created_at, updated_at = excluded.updated_at, verified_email = excluded.verified_email, suspended = excluded.suspended,
  roles = excluded.roles;
