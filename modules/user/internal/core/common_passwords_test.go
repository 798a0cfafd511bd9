package core_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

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

func BenchmarkValidatePassword(b *testing.B) {
	for b.Loop() {
		if err := core.ValidatePassword("7 herons"); err != nil {
			b.Fatal(err)
		}
	}
}
