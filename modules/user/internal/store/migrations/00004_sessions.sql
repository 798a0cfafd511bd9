-- +goose Up
-- The program's own roles, sorted, with blanks between them.
ALTER TABLE accounts ADD COLUMN roles text NOT NULL DEFAULT '';

-- A refresh token has two random parts, of which family and secret are the SHA-256. The first stays for the whole session,
-- and the second changes with each refresh, by salt. Refreshing is possible until expires_at, and the last access token is
-- valid until token_until. kept_until is the later of both. A session that was ended has no row.
CREATE TABLE sessions (
  id          text PRIMARY KEY,
  user_id     text NOT NULL,
  family      bytea NOT NULL,
  secret      bytea NOT NULL,
  salt        bytea NOT NULL,
  client      text NOT NULL,
  created_at  bigint NOT NULL,
  used_at     bigint NOT NULL,
  expires_at  bigint NOT NULL,
  token_until bigint NOT NULL,
  kept_until  bigint NOT NULL
);
CREATE INDEX sessions_by_user ON sessions (user_id, expires_at);
CREATE INDEX sessions_by_age ON sessions (kept_until);

-- The list that gateways follow: see user.Revocation.
CREATE TABLE revocations (
  seq            bigint PRIMARY KEY,
  user_id        text NOT NULL,
  session_id     text NOT NULL,
  except_session text NOT NULL,
  role           text NOT NULL,
  token_until    bigint NOT NULL
);
CREATE INDEX revocations_by_user ON revocations (user_id, session_id, role, seq);
CREATE INDEX revocations_by_age ON revocations (token_until);

-- +goose Down
DROP TABLE revocations;
DROP TABLE sessions;
ALTER TABLE accounts DROP COLUMN roles;
