package postgres

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"holon/configs/runtime/redact"
)

// No printed form of an address contains its password. Each password here contains "hunter".
func TestPasswordsAreRedacted(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]struct{ redacted, password string }{
		"postgres://ada:hunter2@db/shop":                                        {"postgres://ada@db/shop", "hunter2"},
		"postgres://ada:a@hunter@db/shop?sslmode=disable":                       {"postgres://ada@db/shop?sslmode=disable", "a@hunter"},
		"postgres://ada:12#hunter@db/shop":                                      {"postgres://ada@db/shop", "12#hunter"},
		"postgres://db/shop?password=hunter2":                                   {"postgres://db/shop", "hunter2"},
		"postgres://db/shop?password=a#hunter&user=ada@example":                 {"postgres://db/shop?user=ada%40example", "a#hunter"},
		"postgres://db/shop?pass%77ord=a%20hunter+b&sslpassword=hunter3":        {"postgres://db/shop", "a hunter+b"},
		"postgresql://?host=/run/db&password=hunter2":                           {"postgresql://?host=/run/db", "hunter2"},
		"postgres://ada:hunter2@a:1,b:2/shop":                                   {"postgres://ada@a:1,b:2/shop", "hunter2"},
		"postgres://db?password=a@hunter":                                       {"postgres://db", "a@hunter"},
		"postgres://ada:12?a=hunter@db/shop":                                    {"postgres://ada@db/shop", "12?a=hunter"},
		"postgres://ada:12?hunter@db/shop":                                      {"postgres://ada@db/shop", "12?hunter"},
		"postgres://ada:a[hunter]^|@[::1]:1,db/shop":                            {"postgres://ada@[::1]:1,db/shop", "a[hunter]^|"},
		"postgres://ada:hunter2@%2Frun%2Fdb/shop":                               {"postgres://ada@%2Frun%2Fdb/shop", "hunter2"},
		"host=db password='a hunter'":                                           {"host=db", "a hunter"},
		`password = a\ hunter dbname='ada\'s shop' oauth_client_secret=hunter3`: {`dbname='ada\'s shop'`, "a hunter"},

		// These are refused.
		"host=db password=hunter2 sslrootcert=/no/such/file":  {redacted: "host=db sslrootcert=/no/such/file"},
		"host=db scram_client_key=hunter2":                    {redacted: "host=db"},
		"host=db password=a hunter":                           {redacted: "(unreadable)"},
		"host=db password=a hunter=2":                         {redacted: "(unreadable)"},
		"host=db password='hunter2":                           {redacted: "(unreadable)"},
		"host= password=hunter2":                              {redacted: "(unreadable)"},
		"host=db;Password=hunter2":                            {redacted: "(unreadable)"},
		"dbname=postgres://ada:hunter2@db/shop":               {redacted: "(unreadable)"},
		"postgres://db/shop?sslmode=require?password=hunter2": {redacted: "(unreadable)"},
		"postgres://ada:12/a?b=hunter@db/shop":                {redacted: "(unreadable)"},
		"postgres://ada:hunter2":                              {redacted: "(unreadable)"},
		"postgres://db/shop?password=hunter2&sslmode=never":   {redacted: "postgres://db/shop?sslmode=never"},
		"postgres://db/shop?password=%zzhunter":               {redacted: "(unreadable)"},
		"mysql://ada:hunter2@db/shop":                         {redacted: "mysql://ada@db/shop"},
		"postgres://db/shop?password=a&hunter":                {redacted: "(unreadable)"},
		"postgres://ada:12/hunter@db":                         {redacted: "(unreadable)"},
		"postgres://ada:a@b/hunter@db/shop":                   {redacted: "(unreadable)"},
		"postgres://ada:12/hunter@db/shop":                    {redacted: "(unreadable)"},
		"postgres:/ada:hunter2@db/shop":                       {redacted: "(unreadable)"},
		"ada:hunter2@db/shop":                                 {redacted: "(unreadable)"},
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
			require.NotContains(t, redact.Secrets(strings.ReplaceAll(address, "%77", "w")), "hunter")
		})
	}
}

// An address with an @ in a name is parsed as in earlier releases, also after Redact.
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
		require.Equal(t, Redact(address), redact.Secrets(Redact(address)), "a hint must stay fit to be typed")
	}
}

// FuzzAddress compares the parser with the driver's, which follows libpq, and checks that Redact removes passwords and nothing else.
func FuzzAddress(f *testing.F) {
	for _, seed := range []string{
		"postgres://ada:a#b@[::1]:1,db:2/shop?sslmode=require&options=-c%20a%3Db", "postgresql://%2Frun%2Fdb/shop@prod?password=x",
		"postgres://db:5433?user=ada@example", "postgres://ada:12?x@db", `host=db password = 'a \' b' dbname=a\ b user=ada`,
		"postgres://db/shop ?password=x", "A:// ?",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		a, err := parseAddress(text)
		if err != nil {
			require.Equal(t, "(unreadable)", Redact(text))
			return
		}
		public, got := connectionSettings{}, connectionSettings{}
		for _, p := range a.parameters {
			if !p.isSecret() {
				public[p.key] = p.value
			}
		}
		if again, err := parseAddress(a.redacted()); err == nil {
			for _, p := range again.parameters {
				got[p.key] = p.value
			}
			require.Equal(t, public, got, "%s became %s", text, a.redacted())
		}

		// The driver reads the files that other keys name, has rules of its own for an @, and drops blanks in a URL.
		written := connectionSettings{}
		for _, p := range a.parameters {
			written.set(p.key, p.value)
			if p.value == "" || !slices.Contains([]string{"user", "password", "host", "port", "dbname", "options", "sslmode"}, p.key) {
				return
			}
		}
		if a.scheme != "" && (!strings.HasPrefix(text, "postgres://") || strings.Contains(a.redacted(), "%40") || strings.Contains(text, " ") ||
			strings.Count(text, "@") != strings.Count(a.urlPrefix, "@")) {
			return
		}
		if theirs, err := pgconn.ParseConfig(text); err == nil {
			for key, value := range map[string]string{"user": theirs.User, "password": theirs.Password, "dbname": theirs.Database} {
				require.Equal(t, cmp.Or(written[key], value), value, "%s of %s", key, text)
			}
			first, _, _ := strings.Cut(written["host"], ",")
			require.Equal(t, cmp.Or(first, theirs.Host), theirs.Host, text)
		}
	})
}

// White space around an address is common in a file that an editor has saved.
func TestBlanksAroundAnAddress(t *testing.T) {
	t.Parallel()
	for _, address := range []string{"postgres://ada@db/shop ", "postgres://ada@db/shop\n \t", "\n postgres://ada@db/shop", " host=db dbname=shop\n "} {
		c, err := Parse(address)
		require.NoError(t, err, address)
		require.Equal(t, "shop", c.pgx.Database, address)
	}
}
