-- name: InsertThing :one
INSERT INTO things (name) VALUES ($1) RETURNING *;

-- name: NewestThings :many
SELECT * FROM things ORDER BY id DESC LIMIT $1;

-- name: NoticeThing :exec
UPDATE things SET noticed = true WHERE id = $1;

-- name: RemindThing :exec
UPDATE things SET reminded = true WHERE id = $1;
