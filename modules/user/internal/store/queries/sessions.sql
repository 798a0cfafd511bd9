-- name: Session :one
SELECT * FROM sessions WHERE id = $1;

-- name: SessionsOf :many
SELECT * FROM sessions WHERE user_id = $1 AND expires_at > $2 ORDER BY used_at DESC, created_at DESC;

-- name: PutSession :exec
INSERT INTO sessions (id, user_id, family, secret, salt, client, created_at, used_at, expires_at, token_until, kept_until, presented_at)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12)
ON CONFLICT (id) DO UPDATE SET secret = excluded.secret, salt = excluded.salt, client = excluded.client, used_at = excluded.used_at,
  expires_at = excluded.expires_at, token_until = excluded.token_until, kept_until = excluded.kept_until, presented_at = excluded.presented_at;

-- name: RemoveSession :exec
DELETE FROM sessions WHERE id = $1;

-- name: RemoveSessionsOf :execrows
DELETE FROM sessions WHERE user_id = $1 AND id <> $2;

-- name: RemoveAllSessions :exec
DELETE FROM sessions;

-- name: RemoveOldSessions :exec
DELETE FROM sessions WHERE id IN (SELECT s.id FROM sessions s WHERE s.kept_until < $1 ORDER BY s.kept_until LIMIT 100);
