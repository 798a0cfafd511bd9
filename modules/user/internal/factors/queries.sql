-- name: AddFactor :exec
INSERT INTO factors (id, account_id, kind, name, created_at, used_at) VALUES ($1, $2, $3, $4, $5, 0);

-- name: FactorsOf :many
SELECT * FROM factors WHERE account_id = $1 ORDER BY created_at, id;

-- name: CountFactors :one
SELECT count(*) FROM factors WHERE account_id = $1 AND kind = $2;

-- name: MarkFactorUsed :exec
UPDATE factors SET used_at = $1 WHERE id = $2;

-- name: RemoveFactor :exec
DELETE FROM factors WHERE id = $1;

-- name: RemoveFactorsOf :exec
DELETE FROM factors WHERE account_id = $1;

-- name: AddSecret :exec
INSERT INTO totp_secrets (factor_id, key_id, ciphertext, used_step) VALUES ($1, $2, $3, $4);

-- name: SecretsOf :many
SELECT s.factor_id, s.key_id, s.ciphertext FROM totp_secrets s JOIN factors f ON f.id = s.factor_id WHERE f.account_id = $1;

-- name: UseStep :execrows
UPDATE totp_secrets SET used_step = $1 WHERE factor_id = $2 AND used_step < $1;

-- name: CountSecretsByKey :many
SELECT key_id, count(*) AS secrets FROM totp_secrets GROUP BY key_id;

-- name: SecretsOfOtherKeys :many
SELECT f.account_id, s.factor_id, s.key_id, s.ciphertext FROM totp_secrets s JOIN factors f ON f.id = s.factor_id
WHERE s.key_id <> $1 AND s.factor_id > $2 ORDER BY s.factor_id LIMIT $3;

-- name: ReplaceSecret :exec
UPDATE totp_secrets SET key_id = $1, ciphertext = $2 WHERE factor_id = $3;

-- name: AddPasskey :execrows
INSERT INTO passkeys (factor_id, credential_id, rp_id, for_main_site, public_key, transports, flags, sign_count)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8) ON CONFLICT (credential_id) DO NOTHING;

-- name: CountMainPasskeysByDomain :many
SELECT rp_id, count(*) AS passkeys FROM passkeys WHERE for_main_site GROUP BY rp_id ORDER BY rp_id;

-- name: PasskeysOf :many
SELECT p.* FROM passkeys p JOIN factors f ON f.id = p.factor_id WHERE f.account_id = $1 AND p.rp_id = $2;

-- name: Passkey :one
SELECT f.account_id, sqlc.embed(p) FROM passkeys p JOIN factors f ON f.id = p.factor_id WHERE p.credential_id = $1 AND p.rp_id = $2;

-- name: UsePasskey :execrows
UPDATE passkeys SET sign_count = $1, flags = $2 WHERE factor_id = $3 AND (sign_count < $1 OR sign_count = 0);

-- name: AddRecoveryCode :exec
INSERT INTO recovery_codes (account_id, digest) VALUES ($1, $2);

-- name: CountRecoveryCodes :one
SELECT count(*) FROM recovery_codes WHERE account_id = $1;

-- name: UseRecoveryCode :execrows
DELETE FROM recovery_codes WHERE account_id = $1 AND digest = $2;

-- name: RemoveRecoveryCodesOf :exec
DELETE FROM recovery_codes WHERE account_id = $1;

-- name: Guesses :one
SELECT * FROM code_guesses WHERE account_id = $1;

-- name: PutGuesses :exec
INSERT INTO code_guesses (account_id, expires_at, blocked_until) VALUES ($1, $2, $3)
ON CONFLICT (account_id) DO UPDATE SET expires_at = excluded.expires_at, blocked_until = excluded.blocked_until;

-- name: RefundGuess :exec
UPDATE code_guesses SET expires_at = expires_at - sqlc.arg(lifetime), blocked_until = 0 WHERE account_id = sqlc.arg(account_id);

-- name: RemoveGuessesOf :exec
DELETE FROM code_guesses WHERE account_id = $1;
