-- name: Customer :one
SELECT * FROM customers WHERE user_id = $1;

-- MergeCustomer gives the same row in whatever order the events arrive, and however often each one arrives.

-- name: MergeCustomer :exec
INSERT INTO customers (user_id, version, deleted) VALUES ($1, $2, $3)
ON CONFLICT (user_id) DO UPDATE
SET version = CASE WHEN excluded.version > customers.version THEN excluded.version ELSE customers.version END,
    deleted = customers.deleted OR excluded.deleted;

-- name: RemoveCustomer :exec
DELETE FROM customers WHERE user_id = $1;
