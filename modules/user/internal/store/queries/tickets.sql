-- name: UsedTicket :one
SELECT kept_until FROM used_tickets WHERE digest = $1;

-- name: InsertUsedTicket :execrows
INSERT INTO used_tickets (digest, kept_until) VALUES ($1, $2) ON CONFLICT (digest) DO NOTHING;

-- name: RemoveOldTickets :exec
DELETE FROM used_tickets WHERE digest IN (SELECT t.digest FROM used_tickets t WHERE t.kept_until < $1 ORDER BY t.kept_until LIMIT 100);
