-- +goose Up
-- The second factors of accounts. Each has a row in totp_secrets or in passkeys. used_at is 0 until the first sign-in.
CREATE TABLE factors (
  id         text PRIMARY KEY,
  account_id text NOT NULL REFERENCES accounts (id) ON DELETE CASCADE,
  kind       text NOT NULL,
  name       text NOT NULL,
  created_at bigint NOT NULL,
  used_at    bigint NOT NULL
);
CREATE INDEX factors_by_account ON factors (account_id);

-- key_id names the key in user.factor_keys that has encrypted the secret. used_step is the time step of the newest accepted code.
CREATE TABLE totp_secrets (
  factor_id  text PRIMARY KEY REFERENCES factors (id) ON DELETE CASCADE,
  key_id     text NOT NULL,
  ciphertext bytea NOT NULL,
  used_step  bigint NOT NULL
);

-- rp_id is the domain for which the passkey was made, and for_main_site says that it worked at user.url then. flags is the byte of
-- WebAuthn's authenticator data.
CREATE TABLE passkeys (
  factor_id     text PRIMARY KEY REFERENCES factors (id) ON DELETE CASCADE,
  credential_id bytea NOT NULL UNIQUE,
  rp_id         text NOT NULL,
  for_main_site boolean NOT NULL,
  public_key    bytea NOT NULL,
  transports    text NOT NULL,
  flags         bigint NOT NULL,
  sign_count    bigint NOT NULL
);

-- The unused recovery codes. digest is the SHA-256 of a code of 120 random bits.
CREATE TABLE recovery_codes (
  account_id text NOT NULL REFERENCES accounts (id) ON DELETE CASCADE,
  digest     bytea NOT NULL,
  PRIMARY KEY (account_id, digest)
);

-- The limit on an account's wrong codes. At expires_at, the last of them stops counting.
CREATE TABLE code_guesses (
  account_id    text PRIMARY KEY REFERENCES accounts (id) ON DELETE CASCADE,
  expires_at    bigint NOT NULL,
  blocked_until bigint NOT NULL
);

-- +goose Down
DROP TABLE code_guesses;
DROP TABLE recovery_codes;
DROP TABLE passkeys;
DROP TABLE totp_secrets;
DROP TABLE factors;
