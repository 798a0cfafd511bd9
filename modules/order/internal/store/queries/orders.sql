-- name: Order :one
SELECT * FROM orders WHERE id = $1;

-- InsertOrder also checks the customer, because a separate statement would cost far more than the lookup itself.

-- name: InsertOrder :exec
INSERT INTO orders (id, user_id, status, currency, items, total, version, created_at, updated_at)
SELECT CAST(@id AS text), c.user_id, CAST(@status AS text), CAST(@currency AS text), CAST(@items AS text),
  CAST(@total AS bigint), CAST(@version AS bigint), CAST(@created_at AS bigint), CAST(@updated_at AS bigint)
FROM customers c WHERE c.user_id = @user_id AND NOT c.deleted;

-- name: SaveOrder :exec
UPDATE orders SET status = $2, version = $3, updated_at = $4 WHERE id = $1;

-- Each combination of filters has its own query, because neither database uses an index for an optional condition.

-- name: OrdersBefore :many
SELECT * FROM orders WHERE id < $1 ORDER BY id DESC LIMIT $2;

-- A user's orders are indexed by status and id, so this query reads the newest orders of each status and merges them.

-- name: OrdersOfUserBefore :many
SELECT * FROM orders o WHERE o.id IN (
  SELECT a.id FROM (SELECT x.id FROM orders x WHERE x.user_id = $1 AND x.status = 'created' AND x.id < $2 ORDER BY x.id DESC LIMIT $3) a
  UNION ALL
  SELECT b.id FROM (SELECT y.id FROM orders y WHERE y.user_id = $1 AND y.status = 'confirmed' AND y.id < $2 ORDER BY y.id DESC LIMIT $3) b
  UNION ALL
  SELECT c.id FROM (SELECT z.id FROM orders z WHERE z.user_id = $1 AND z.status = 'cancelled' AND z.id < $2 ORDER BY z.id DESC LIMIT $3) c
) ORDER BY o.id DESC LIMIT $3;

-- name: OrdersInStatusBefore :many
SELECT * FROM orders WHERE status = $1 AND id < $2 ORDER BY id DESC LIMIT $3;

-- name: OrdersOfUserInStatusBefore :many
SELECT * FROM orders WHERE user_id = $1 AND status = $2 AND id < $3 ORDER BY id DESC LIMIT $4;
