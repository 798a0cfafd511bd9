package postgres

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestPasswordsStayOut of everything that is printed of an address. Each has "hunter" in its password.
func TestPasswordsStayOut(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]struct{ redacted, password string }{
		"postgres://ada:hunter2@db/shop":                                 {"postgres://ada@db/shop", "hunter2"},
		"postgres://ada:a@hunter@db/shop?sslmode=disable":                {"postgres://ada@db/shop?sslmode=disable", "a@hunter"},
		"postgres://ada:12#hunter@db/shop":                               {"postgres://ada@db/shop", "12#hunter"},
		"postgres://db/shop?password=hunter2":                            {"postgres://db/shop", "hunter2"},
		"postgres://db/shop?password=a#hunter&user=ada@example":          {"postgres://db/shop?user=ada@example", "a#hunter"},
		"postgres://db/shop?pass%77ord=a%20hunter+b&sslpassword=hunter3": {"postgres://db/shop", "a hunter+b"},
		"postgresql://?host=/run/db&password=hunter2":                    {"postgresql://?host=/run/db", "hunter2"},
		"postgres://ada:hunter2@a:1,b:2/shop":                            {"postgres://ada@a:1,b:2/shop", "hunter2"},

		// These are refused.
		"postgres://db/shop?password=hunter2&sslmode=never": {redacted: "postgres://db/shop?sslmode=never"},
		"postgres://db/shop?password=%zzhunter":             {redacted: "postgres://db/shop"},
		"mysql://ada:hunter2@db/shop":                       {redacted: "mysql://ada@db/shop"},
		"postgres://db/shop?password=a&hunter":              {redacted: "(unreadable)"},
		"postgres://db?password=a@hunter":                   {redacted: "(unreadable)"},
		"postgres://ada:12/hunter@db/shop":                  {redacted: "(unreadable)"},
		"postgres://ada:12?hunter@db/shop":                  {redacted: "(unreadable)"},
		"postgres://ada:a[hunter@db/shop":                   {redacted: "(unreadable)"},
		"postgres:/ada:hunter2@db/shop":                     {redacted: "(unreadable)"},
		"ada:hunter2@db/shop":                               {redacted: "(unreadable)"},
		"host=db password='a hunter'":                       {redacted: "(unreadable)"},
	} {
		t.Run(address, func(t *testing.T) {
			require.Equal(t, want.redacted, Redact(address))
			c, err := Parse(address)
			if want.password == "" {
				require.Error(t, err)
				require.NotContains(t, fmt.Sprint(err), "hunter")
				return
			}
			require.NoError(t, err)
			require.Equal(t, want.password, c.pgx.Password)
			require.NotContains(t, c.Where(), "hunter")
			require.True(t, HasPassword(address))
			require.False(t, HasPassword(want.redacted))
		})
	}
}
