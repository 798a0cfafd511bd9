-- name: LastRevocation :one
SELECT seq FROM revocations ORDER BY seq DESC LIMIT 1;

-- name: LastRevocationOf :one
SELECT * FROM revocations WHERE user_id = $1 AND session_id = $2 AND role = '' ORDER BY seq DESC LIMIT 1;

-- name: RevocationsFrom :many
SELECT * FROM revocations WHERE seq >= $1 ORDER BY seq LIMIT $2;

-- name: InsertRevocation :exec
INSERT INTO revocations (seq, user_id, session_id, except_session, role, token_until) VALUES ($1, $2, $3, $4, $5, $6);

-- name: RemoveOldRevocations :exec
DELETE FROM revocations WHERE seq IN (SELECT r.seq FROM revocations r WHERE r.token_until < $1 ORDER BY r.token_until LIMIT 100);

-- name: LastRevocationForUser :one
SELECT seq FROM revocations WHERE user_id = $1 OR user_id = '' ORDER BY seq DESC LIMIT 1;
