-- +goose Up
-- An identity is a subject at an issuer. provider, email and email_verified are those of its last use.
CREATE TABLE identities (
  id             text PRIMARY KEY,
  account_id     text NOT NULL REFERENCES accounts (id) ON DELETE CASCADE,
  issuer         text NOT NULL,
  subject        text NOT NULL,
  provider       text NOT NULL,
  email          text NOT NULL,
  email_verified boolean NOT NULL,
  created_at     bigint NOT NULL,
  UNIQUE (issuer, subject)
);
CREATE INDEX identities_by_account ON identities (account_id);

-- +goose Down
DROP TABLE identities;
