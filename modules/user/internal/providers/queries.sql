-- name: AddIdentity :execrows
INSERT INTO identities (id, account_id, issuer, subject, provider, email, email_verified, created_at)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8)
ON CONFLICT (issuer, subject) DO NOTHING;

-- name: IdentityBySubject :one
SELECT * FROM identities WHERE issuer = $1 AND subject = $2;

-- name: IdentitiesOfAccount :many
SELECT * FROM identities WHERE account_id = $1 ORDER BY created_at;

-- name: UpdateIdentity :exec
UPDATE identities SET provider = $1, email = $2, email_verified = $3 WHERE id = $4;

-- name: RemoveIdentity :exec
DELETE FROM identities WHERE id = $1;
