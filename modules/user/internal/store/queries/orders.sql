-- name: AddUserOrder :execrows
INSERT INTO user_orders (user_id, order_id, version, status, currency, total)
VALUES ($1, $2, $3, $4, $5, $6)
ON CONFLICT (user_id, order_id) DO NOTHING;

-- name: UserOrder :one
SELECT version, status, currency, total FROM user_orders WHERE user_id = $1 AND order_id = $2;

-- name: SaveUserOrder :exec
UPDATE user_orders SET version = $3, status = $4, currency = $5, total = $6 WHERE user_id = $1 AND order_id = $2;

-- name: OrderSums :one
SELECT order_sums FROM accounts WHERE id = $1;

-- name: SaveOrderSums :exec
UPDATE accounts SET order_sums = $2 WHERE id = $1;

-- name: RemoveUserOrders :exec
DELETE FROM user_orders WHERE user_id = $1;

-- name: UserOrdersAfter :many
SELECT user_id, order_id FROM user_orders WHERE (user_id, order_id) > (sqlc.arg(user_id), sqlc.arg(order_id))
ORDER BY user_id, order_id LIMIT sqlc.arg(max_rows);

-- name: RemoveUserOrder :exec
DELETE FROM user_orders WHERE user_id = $1 AND order_id = $2;
