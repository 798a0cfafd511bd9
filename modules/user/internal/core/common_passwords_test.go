package core_test

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"github.com/trustelem/zxcvbn/frequency"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/transport/status"
)

func TestCommonPasswords(t *testing.T) {
	t.Parallel()
	for _, weak := range []string{
		"password", "PassW0rd", "qwerty123", "jennifer", "computer",
		"aaaaaaaa", "xQxqxQxq", "éééééééé", "e\u0301ééééééé", "7herons7herons", strings.Repeat(" ", 128),
		"123456789012", "87654321", "wxyzabcd", "MNBVCXZL",
	} {
		require.ErrorIs(t, core.ValidatePassword(weak), &status.Error{Code: status.Invalid, Reason: "password_too_common"}, weak)
	}
	for _, good := range []string{"correct horse", "battery staple", "my password is long", "7 herons7 herons", "13572468x", "éééééééö"} {
		require.NoError(t, core.ValidatePassword(good), good)
	}
}

// TestListedPasswords checks that every entry of zxcvbn is refused. With -update, it writes their digests instead.
//
// It takes all lists, because the list of passwords leaves out those that rank higher as names or words, such as "jennifer".
func TestListedPasswords(t *testing.T) {
	t.Parallel()
	var listed []string
	for _, list := range frequency.FrequencyLists {
		listed = append(listed, list...)
	}
	listed = slices.DeleteFunc(listed, func(password string) bool { return utf8.RuneCountInString(password) < user.MinPassword })
	require.Greater(t, len(listed), 40_000)
	if flag.Lookup("update").Value.String() == "true" { // the flag of package modulestest
		var digests []string
		for _, password := range listed {
			digests = append(digests, core.ListedDigest(password))
		}
		slices.Sort(digests)
		require.NoError(t, os.WriteFile("common_passwords.bin", []byte(strings.Join(digests, "")), 0o644))
		return
	}
	for _, password := range listed {
		require.Error(t, core.ValidatePassword(password), "%q is accepted: run go generate", password)
	}
}
