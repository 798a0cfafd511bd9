-- +goose Up
-- verified_email is the address that was verified, not a flag: an earlier release may change the address beside this one.
ALTER TABLE accounts ADD COLUMN verified_email text NOT NULL DEFAULT '';
-- The address was set without the password, so it gets no reset link.
ALTER TABLE accounts ADD COLUMN email_unconfirmed boolean NOT NULL DEFAULT false;

-- Mails to send, without their text: that is made for each attempt. account_id is '' until the address of a request has been
-- looked up. due_at is the next attempt, the end of a running attempt's claim, or, once given up, when the row is removed.
CREATE TABLE mail_queue (
  id         text PRIMARY KEY,
  kind       text NOT NULL,
  account_id text NOT NULL,
  address    text NOT NULL,
  queued_at  bigint NOT NULL,
  due_at     bigint NOT NULL,
  attempts   bigint NOT NULL,
  failure    text NOT NULL,
  given_up   boolean NOT NULL
);
CREATE INDEX mail_queue_due ON mail_queue (due_at);
CREATE INDEX mail_queue_account ON mail_queue (account_id);

-- An account's latest link of each kind. digest is the SHA-256 of a token of 130 random bits.
CREATE TABLE mail_links (
  account_id text NOT NULL,
  kind       text NOT NULL,
  digest     bytea NOT NULL UNIQUE,
  address    text NOT NULL,
  expires_at bigint NOT NULL,
  PRIMARY KEY (account_id, kind)
);

-- digest is the SHA-256 of what is limited. From full_at on it has its whole allowance again, and needs no row.
CREATE TABLE mail_limits (
  digest  bytea NOT NULL PRIMARY KEY,
  full_at bigint NOT NULL
);

-- +goose Down
DROP TABLE mail_limits;
DROP TABLE mail_links;
DROP TABLE mail_queue;
ALTER TABLE accounts DROP COLUMN email_unconfirmed;
ALTER TABLE accounts DROP COLUMN verified_email;
