-- name: AddMail :exec
INSERT INTO mail_queue (id, kind, account_id, address, host, queued_at, due_at, due_offset, attempts, failure, given_up)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8, 0, '', false);

-- name: QueueState :one
SELECT count(CASE WHEN NOT given_up THEN 1 END) AS waiting, count(CASE WHEN given_up THEN 1 END) AS given_up,
  CAST(coalesce(min(due_at - due_offset), 0) AS bigint) AS due_at,
  count(CASE WHEN NOT given_up AND failure <> '' THEN 1 END) AS failing,
  CAST(coalesce(max(CASE WHEN NOT given_up THEN failure END), '') AS text) AS failure
FROM mail_queue;

-- name: DueMails :many
SELECT * FROM mail_queue WHERE due_at - due_offset <= $1 ORDER BY due_at - due_offset LIMIT $2;

-- name: NewestMails :many
SELECT * FROM mail_queue ORDER BY queued_at DESC LIMIT $1;

-- name: ClaimMail :exec
UPDATE mail_queue
SET account_id = sqlc.arg(account_id), address = sqlc.arg(address), due_at = sqlc.arg(due_at) + due_offset, attempts = sqlc.arg(attempts)
WHERE id = sqlc.arg(id);

-- name: FailMail :exec
UPDATE mail_queue
SET due_at = sqlc.arg(due_at) + due_offset, failure = sqlc.arg(failure), given_up = sqlc.arg(given_up),
  attempts = sqlc.arg(failed_attempts)
WHERE id = sqlc.arg(id) AND attempts = sqlc.arg(attempts);

-- name: RequeueMails :execrows
UPDATE mail_queue SET given_up = false, attempts = 0, due_at = sqlc.arg(now) + due_offset
WHERE given_up AND (account_id = sqlc.arg(account_id) OR sqlc.arg(account_id) = '');

-- name: RemoveMail :exec
DELETE FROM mail_queue WHERE id = $1;

-- name: RemoveOtherMails :exec
DELETE FROM mail_queue WHERE account_id = $1 AND kind = $2 AND address = $3 AND id <> $4;

-- name: RemoveMailsOfKind :exec
DELETE FROM mail_queue WHERE account_id = $1 AND kind = $2;

-- name: RemoveMailsOf :exec
DELETE FROM mail_queue WHERE account_id = $1;

-- name: PutLink :exec
INSERT INTO mail_links (account_id, kind, digest, address, expires_at) VALUES ($1, $2, $3, $4, $5)
ON CONFLICT (account_id, kind) DO UPDATE SET digest = excluded.digest, address = excluded.address, expires_at = excluded.expires_at;

-- name: Link :one
SELECT * FROM mail_links WHERE digest = $1 AND expires_at > $2;

-- name: RemoveReplacedLinks :exec
DELETE FROM mail_links WHERE account_id = $1 AND kind LIKE $2 AND address = $3 AND expires_at <= $4;

-- name: RemoveLinksOf :exec
DELETE FROM mail_links WHERE account_id = $1;

-- name: RemoveExpiredLinks :exec
DELETE FROM mail_links WHERE expires_at <= $1;

-- name: FullAt :one
SELECT full_at FROM mail_limits WHERE digest = $1;

-- name: PutFullAt :exec
INSERT INTO mail_limits (digest, full_at) VALUES ($1, $2) ON CONFLICT (digest) DO UPDATE SET full_at = excluded.full_at;

-- name: RemoveExpiredLimits :exec
DELETE FROM mail_limits WHERE full_at <= $1;
