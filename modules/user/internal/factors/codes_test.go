package factors_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/transport/status"
)

// wrongCode has the length of a time-based code, and can never be right.
const wrongCode = "12345x"

func TestCodeWorksOnce(t *testing.T) {
	onBothEngines(t, func(t *testing.T, a, b *replica) {
		secret, _ := a.addApp("ada")
		requireReason(t, "wrong_code", b.signInWithCode("ada", a.code(secret, 0))) // it has confirmed the setup

		a.pass(24 * time.Hour)
		requireReason(t, "wrong_code", b.signInWithCode("ada", a.code(secret, -2)))
		requireReason(t, "wrong_code", b.signInWithCode("ada", a.code(secret, 2)))
		late := a.code(secret, -1)
		require.NoError(t, b.signInWithCode("ada", " "+late[:3]+" "+late[3:]))
		require.NoError(t, a.signInWithCode("ada", a.code(secret, 1)))
		requireReason(t, "wrong_code", b.signInWithCode("ada", a.code(secret, 0))) // unused, but older

		a.pass(24 * time.Hour)
		require.Equal(t, map[string]int{"": 1, "wrong_code": 3}, race(a, b, "ada", a.code(secret, 0), 4))
		list, err := b.ListFactors(a.as("ada"), user.ListFactorsRequest{})
		require.NoError(t, err)
		require.Equal(t, a.now(), list.Items[0].UsedAt)
	})
}

func TestRecoveryCodes(t *testing.T) {
	onBothEngines(t, func(t *testing.T, a, b *replica) {
		_, err := a.ReplaceRecoveryCodes(a.as("ada"), user.ReplaceRecoveryCodesRequest{})
		requireReason(t, "no_second_factor", err)
		_, first := a.addApp("ada")
		codes := first.RecoveryCodes
		require.Len(t, codes, 10)
		require.Regexp(t, `^[A-Z2-7]{4}(-[A-Z2-7]{4}){5}$`, codes[0])
		_, second := a.addApp("ada")
		require.Empty(t, second.RecoveryCodes)

		a.addApp("bob")
		requireReason(t, "wrong_code", a.signInWithCode("bob", codes[0]))
		require.Equal(t, map[string]int{"": 1, "wrong_code": 7}, race(a, b, "ada", codes[0], 8))
		require.NoError(t, b.signInWithCode("ada", strings.NewReplacer("-", " ", "o", "0", "i", "1").Replace(strings.ToLower(codes[1]))))
		list, err := b.ListFactors(a.as("ada"), user.ListFactorsRequest{})
		require.NoError(t, err)
		require.EqualValues(t, 8, list.RecoveryCodesLeft)

		replaced, err := a.ReplaceRecoveryCodes(a.as("ada"), user.ReplaceRecoveryCodesRequest{})
		require.NoError(t, err)
		requireReason(t, "wrong_code", b.signInWithCode("ada", codes[2]))
		require.NoError(t, b.signInWithCode("ada", replaced.Codes[2]))
	})
}

func TestGuessesAreLimited(t *testing.T) {
	onBothEngines(t, func(t *testing.T, a, b *replica) {
		secret, reply := a.addApp("ada")
		bobsSecret, _ := a.addApp("bob")
		key := a.addPasskey("ada", "example.com")
		a.pass(step)
		require.Equal(t, map[string]int{"wrong_code": 5, "too_many_attempts": 7}, race(a, b, "ada", wrongCode, 12))

		require.NoError(t, a.signInWithCode("bob", a.code(bobsSecret, 0)))
		require.NoError(t, a.signInWithCode("ada", reply.RecoveryCodes[0]))
		require.NoError(t, a.signInWithPasskey(key, "example.com", a.signInToken("ada")))
		_, err := a.core.AssignPassword(t.Context(), user.AssignPasswordRequest{Email: "ada@example.com", Password: "a fresh start, Ada"})
		require.NoError(t, err)
		a = a.restart(oldKey)
		err = a.signInWithCode("ada", a.code(secret, 0))
		requireReason(t, "too_many_attempts", err)
		require.Equal(t, "60", status.From(err).Details[status.DetailRetryAfter])

		// The owner's sign-in neither counts nor brings new guesses.
		a.pass(time.Minute)
		require.NoError(t, a.signInWithCode("ada", a.code(secret, 0)))
		requireReason(t, "wrong_code", a.signInWithCode("ada", wrongCode))
		require.Equal(t, "120", status.From(a.signInWithCode("ada", wrongCode)).Details[status.DetailRetryAfter])
	})
}

// TestGuessesInTheLongRun checks the figure in the reference, for an attacker who never pauses and for one who lets the count fall.
func TestGuessesInTheLongRun(t *testing.T) {
	t.Parallel()
	const days = 20
	for _, pause := range []time.Duration{0, 30 * time.Hour} {
		r := start(t, core.AccountPolicy{})
		r.addApp("ada")
		guesses := 0
		for end := r.now().Add(days * 24 * time.Hour); r.now().Before(end); {
			err := r.signInWithCode("ada", wrongCode)
			if reasonOf(err) == "wrong_code" {
				guesses++
				continue
			}
			seconds, err := strconv.Atoi(status.From(err).Details[status.DetailRetryAfter])
			require.NoError(t, err)
			require.LessOrEqual(t, seconds, 6*60*60)
			r.pass(max(time.Duration(seconds)*time.Second, pause))
		}
		require.GreaterOrEqual(t, guesses, 4*days)
		require.LessOrEqual(t, guesses, 4*days+14)
	}
}
