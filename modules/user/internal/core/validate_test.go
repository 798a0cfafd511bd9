package core_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

func TestEmailKey(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	t.Run("one for all spellings of an address", func(t *testing.T) {
		t.Parallel()
		for _, row := range [][]string{
			{"ada@example.com", "ADA@EXAMPLE.COM", "Ada@Example.com"},
			{"οδος@example.gr", "ΟΔΟΣ@EXAMPLE.GR", "οδοσ@example.gr"},
			{"k@example.com", "K@example.com", "\u212a@example.com"},
		} {
			for _, other := range row[1:] {
				require.Equal(t, core.CaseFoldEmail(row[0]), core.CaseFoldEmail(other))
			}
		}
	})
	t.Run("equal exactly when only case differs", func(t *testing.T) {
		t.Parallel()
		// Use few letters, so that equal texts occur. They include letters with three case forms, and letters that share their lower
		// case with another.
		texts := rapid.StringOfN(rapid.SampledFrom([]rune("aAkK\u212asSſσςΣiIıİ@ßẞǅǆ1")), 0, 3, -1)
		rapid.Check(t, func(t *rapid.T) {
			a, b := texts.Draw(t, "a"), texts.Draw(t, "b")
			require.Equal(t, strings.EqualFold(a, b), core.CaseFoldEmail(a) == core.CaseFoldEmail(b))
		})
	})
}

// Such bytes cannot arrive over the network, but a local call must reject them too.
func TestRegisterRejectsInvalidText(t *testing.T) {
	t.Parallel()
	u := start(t, openStore(t), newClock(), core.Settings{})
	for what, req := range map[string]user.RegisterRequest{
		"name":                        {Name: "Ada\xff", Email: "ada@example.com", Password: "correct horse"},
		"email":                       {Name: "Ada", Email: "ada\xff@example.com", Password: "correct horse"},
		"password":                    {Name: "Ada", Email: "ada@example.com", Password: "correct horse\xff"},
		"name that turns around":      {Name: "Ada\u202e", Email: "ada@example.com", Password: "correct horse"},
		"email that a terminal obeys": {Name: "Ada", Email: "ada\u009b31m@example.com", Password: "correct horse"},
	} {
		t.Run(what, func(t *testing.T) {
			_, err := u.Register(t.Context(), req)
			e := modulestest.Refused(t, err, status.Invalid, "")
			field, _, _ := strings.Cut(what, " ")
			require.Contains(t, e.Message, field)
		})
	}
	_, err := u.Register(t.Context(), user.RegisterRequest{Name: "علی\u200cرضا", Email: "ali@example.com", Password: "correct horse"})
	require.NoError(t, err, "a joiner belongs to the name")
}
