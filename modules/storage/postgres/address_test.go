package postgres

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs"
)

// TestPasswordsStayOut of everything that is printed of an address. Each has "hunter" in its password.
func TestPasswordsStayOut(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]struct{ redacted, password string }{
		"postgres://ada:hunter2@db/shop":                                 {"postgres://ada@db/shop", "hunter2"},
		"postgres://ada:a@hunter@db/shop?sslmode=disable":                {"postgres://ada@db/shop?sslmode=disable", "a@hunter"},
		"postgres://ada:12#hunter@db/shop":                               {"postgres://ada@db/shop", "12#hunter"},
		"postgres://db/shop?password=hunter2":                            {"postgres://db/shop", "hunter2"},
		"postgres://db/shop?password=a#hunter&user=ada@example":          {"postgres://db/shop?user=ada%40example", "a#hunter"},
		"postgres://db/shop?pass%77ord=a%20hunter+b&sslpassword=hunter3": {"postgres://db/shop", "a hunter+b"},
		"postgresql://?host=/run/db&password=hunter2":                    {"postgresql://?host=/run/db", "hunter2"},
		"postgres://ada:hunter2@a:1,b:2/shop":                            {"postgres://ada@a:1,b:2/shop", "hunter2"},
		"postgres://db?password=a@hunter":                                {"postgres://db", "a@hunter"},

		// These are refused.
		"postgres://db/shop?password=hunter2&sslmode=never": {redacted: "postgres://db/shop?sslmode=never"},
		"postgres://db/shop?password=%zzhunter":             {redacted: "postgres://db/shop"},
		"mysql://ada:hunter2@db/shop":                       {redacted: "mysql://ada@db/shop"},
		"postgres://db/shop?password=a&hunter":              {redacted: "(unreadable)"},
		"postgres://ada:12?a=hunter@db/shop":                {redacted: "(unreadable)"},
		"postgres://ada:12/hunter@db":                       {redacted: "(unreadable)"},
		"postgres://ada:a@b/hunter@db/shop":                 {redacted: "(unreadable)"},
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

// TestAddressesWithAnAt in a name are read as earlier releases did, also after Redact.
func TestAddressesWithAnAt(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{
		"postgres://ada@db:5433/shop@prod":                               "ada at db:5433/shop@prod",
		"postgres://ada:pw@db:5433/shop@prod":                            "ada at db:5433/shop@prod",
		"postgres://db:5433?user=ada@example&dbname=shop":                "ada@example at db:5433/shop",
		"postgres://db:5433/shop?user=ada@example":                       "ada@example at db:5433/shop",
		"postgresql://?user=ada@example&host=/run/db&port=1&dbname=shop": "ada@example at /run/db:1/shop",
	} {
		for _, text := range []string{address, Redact(address)} {
			c, err := Parse(text)
			require.NoError(t, err, address)
			require.Equal(t, want, c.pgx.User+" at "+c.Where())
		}
		require.Equal(t, Redact(address), configs.HideSecrets(Redact(address)), "a hint must stay fit to be typed")
	}
}
