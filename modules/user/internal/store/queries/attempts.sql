-- name: AttemptExpiries :many
SELECT * FROM guess_marks WHERE name IN ($1, $2, $3, $4);

-- name: PutAttemptExpiry :exec
INSERT INTO guess_marks (name, ends_at) VALUES ($1, $2)
ON CONFLICT (name) DO UPDATE SET ends_at = excluded.ends_at;

-- name: RemoveExpiredAttempts :exec
DELETE FROM guess_marks WHERE name IN (SELECT ended.name FROM guess_marks AS ended WHERE ended.ends_at < $1 LIMIT 1000);
