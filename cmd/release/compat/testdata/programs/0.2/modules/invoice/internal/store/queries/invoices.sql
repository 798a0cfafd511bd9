-- name: InsertInvoice :exec
INSERT INTO invoices (id, name, noticed, reminded, created_at, version) VALUES ($1, $2, $3, $4, $5, $6);

-- name: NewestInvoices :many
SELECT * FROM invoices ORDER BY id DESC LIMIT $1;

-- name: NoticeInvoice :exec
UPDATE invoices SET noticed = true WHERE id = $1;

-- name: RemindInvoice :exec
UPDATE invoices SET reminded = true WHERE id = $1;
