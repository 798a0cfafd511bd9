-- +goose Up
-- When a client last presented the session's current refresh token and got the same token back. It is a time and not a flag, because
-- release 0.3 replaces a token without resetting this column. A time before used_at is about an earlier token.
ALTER TABLE sessions ADD COLUMN presented_at bigint NOT NULL DEFAULT 0;

-- +goose Down
ALTER TABLE sessions DROP COLUMN presented_at;
