-- name: InsertInvoice :one
INSERT INTO invoices (name) VALUES ($1) RETURNING *;

-- name: NewestInvoices :many
SELECT * FROM invoices ORDER BY id DESC LIMIT $1;

-- name: NoticeInvoice :exec
UPDATE invoices SET noticed = true WHERE id = $1;

-- name: RemindInvoice :exec
UPDATE invoices SET reminded = true WHERE id = $1;
