package factors_test

import (
	"encoding/base32"
	"encoding/base64"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/factors"
)

func TestGuessableKeyIsRefused(t *testing.T) {
	t.Parallel()
	_, err := factors.ParseKeys("/run/secrets/shop-production/factor-keys")
	require.ErrorContains(t, err, "hexadecimal")
	_, err = factors.ParseKeys(oldKey, "hunter2")
	require.EqualError(t, err, "key 2 is not 32 or more hexadecimal digits: make one with `openssl rand -hex 32`")
}

func TestKeyRotation(t *testing.T) {
	onBothEngines(t, func(t *testing.T, r, _ *replica) {
		adasSecret, _ := r.addApp("ada")
		r = r.restart(newKey + "\n" + oldKey)
		bobsSecret, _ := r.addApp("bob")
		require.NoError(t, r.signInWithCode("ada", r.code(adasSecret, 1)))
		require.NoError(t, r.LogKeyProblems(t.Context()))
		require.Contains(t, r.log.String(), `need an older key of user.factor_keys" factors=1`)
		reply, err := r.ReencryptFactors(t.Context(), user.ReencryptFactorsRequest{})
		require.NoError(t, err)
		require.Equal(t, user.ReencryptFactorsReply{Reencrypted: 1}, reply)

		r = r.restart(newKey)
		require.NoError(t, r.LogKeyProblems(t.Context()))
		require.Empty(t, r.log.String())
		r.pass(2 * step)
		require.NoError(t, r.signInWithCode("ada", r.code(adasSecret, 0)))
		require.NoError(t, r.signInWithCode("bob", r.code(bobsSecret, 0)))
	})
}

func TestReencryptPagesPastUnreadableSecrets(t *testing.T) {
	onBothEngines(t, func(t *testing.T, r, _ *replica) {
		r.addApp("ada")
		r.exec(`WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 250)
			INSERT INTO factors SELECT '00' || i, 'bob', 'totp', 'lost', 0, 0 FROM n`)
		r.exec(`INSERT INTO totp_secrets SELECT id, 'lost', ciphertext, 0 FROM factors, totp_secrets WHERE name = 'lost'`)
		r = r.restart(newKey + " " + oldKey)
		first, err := r.ReencryptFactors(t.Context(), user.ReencryptFactorsRequest{})
		require.NoError(t, err)
		require.Equal(t, 200, first.Unreadable)
		second, err := r.ReencryptFactors(t.Context(), user.ReencryptFactorsRequest{Cursor: first.NextCursor})
		require.NoError(t, err)
		require.Equal(t, user.ReencryptFactorsReply{Reencrypted: 1, Unreadable: 50}, second)
	})
}

func TestLostKey(t *testing.T) {
	t.Parallel()
	r := start(t, core.AccountPolicy{})
	secret, reply := r.addApp("ada")
	key := r.addPasskey("ada", "example.com")
	for _, setting := range []string{newKey, ""} {
		r = r.restart(setting)
		require.NoError(t, r.LogKeyProblems(t.Context()))
		require.Contains(t, r.log.String(), `lacks their key" factors=1`)
		require.Equal(t, map[string]int{"factor_key_missing": 6}, race(r, r, "ada", r.code(secret, 1), 6))
	}
	require.NoError(t, r.signInWithCode("ada", reply.RecoveryCodes[0]))
	require.NoError(t, r.signInWithPasskey(key, "example.com", ""))
	_, err := r.BeginFactor(r.as("bob"), user.BeginFactorRequest{Kind: "totp"})
	requireReason(t, "totp_not_available", err)
	kinds, err := r.Kinds(t.Context(), "example.com")
	require.NoError(t, err)
	require.Equal(t, []string{"passkey"}, kinds)

	require.NoError(t, r.restart(oldKey).signInWithCode("ada", r.code(secret, 1)), "the failures have not counted as guesses")
}

func TestSecretIsBoundToItsAccount(t *testing.T) {
	t.Parallel()
	r := start(t, core.AccountPolicy{})
	r.addApp("ada")
	bobsSecret, _ := r.addApp("bob")
	r.exec(`UPDATE factors SET account_id = 'ada'`)
	requireReason(t, "factor_key_missing", r.signInWithCode("ada", r.code(bobsSecret, 1)))
}

// TestDatabaseRevealsNoSecret searches what the holder of a backup can read: the files, and the content of a ticket.
func TestDatabaseRevealsNoSecret(t *testing.T) {
	t.Parallel()
	r := start(t, core.AccountPolicy{})
	challenge, err := r.BeginFactor(r.as("ada"), user.BeginFactorRequest{Kind: "totp"})
	require.NoError(t, err)
	reply, err := r.AddFactor(r.as("ada"), user.AddFactorRequest{Ticket: challenge.Ticket, Code: r.code(challenge.Secret, 0)})
	require.NoError(t, err)

	var readable json.RawMessage
	require.NoError(t, r.core.Tickets.Open(t.Context(), "factor setup", challenge.Ticket, &readable))
	require.NoError(t, r.db.Close(t.Context()))
	file, err := os.ReadFile(filepath.Join(r.dir, "user.db"))
	require.NoError(t, err)
	text := string(readable) + string(file)
	require.Contains(t, string(file), reply.Factor.ID)

	raw, err := base32.StdEncoding.DecodeString(challenge.Secret)
	require.NoError(t, err)
	code := reply.RecoveryCodes[0]
	for _, secret := range []string{
		oldKey, challenge.Secret, string(raw), base64.StdEncoding.EncodeToString([]byte(challenge.Secret[:30])),
		code, strings.ReplaceAll(code, "-", ""),
	} {
		require.NotContains(t, text, secret)
	}
}
