package configs_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs"
)

func TestHideSecrets(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`not "http://ada:pw@host:80/a", or`:                   `not "http://***@host:80/a", or`,
		`https://token@host and ada@example.com`:              `https://***@host and ada@example.com`,
		`http://ada:p/w?#@x@host`:                             `http://***@host`,
		`parse "http://ada:p \"w@host": bad`:                  `parse "http://***@host": bad`,
		`not "http://ada:cut-of…"`:                            `not "http://***…"`,
		`not "ada:pw@host:80"`:                                `not "ada:***@host:80"`,
		`postgres://ada:pw@host/db?password=pw&sslmode=off`:   `postgres://ada:***@host/db?password=***&sslmode=off`,
		`Get "https://host/keys?p=1&API_KEY=pw": EOF`:         `Get "https://host/keys?p=1&API_KEY=***": EOF`,
		`unknown command "ada:pw@host/db"`:                    `unknown command "ada:***@host/db"`,
		`"postgres://ada:12/pw@host/db"`:                      `"postgres://ada:***@host/db"`,
		`"host=db password=pw user=ada"`:                      `"host=db password=*** user=ada"`,
		`"password='p \\' w' sslpassword=pw"`:                 `"password=*** sslpassword=***"`,
		`--token=hln1.abcdefghijkl.mnop`:                      `--token=hln1.***.mnop`,
		`holon_abcdefghijklmnop_abcdefghijklmnopqrstuvw?`:     `holon_abcdefghijklmnop_***?`,
		`Bearer eyJhbGc.eyJzdWI.c2ln_-x`:                      `Bearer eyJhbGc.eyJzdWI.***`,
		"-----BEGIN EC PRIVATE KEY-----\nAB\n-----END EC: no": "-----BEGIN EC PRIVATE KEY-----***-----END EC: no",
		`"-----BEGIN PRIVATE KEY-----\nAB"…`:                  `"-----BEGIN PRIVATE KEY-----***"…`,
	} {
		require.Equal(t, want, configs.HideSecrets(text))
		require.Equal(t, want, configs.HideSecrets(want))
	}
	for _, text := range []string{
		"", "use postgres://user@host:5432/name", "http://host:8080/users/ada@example.com?page=2", `"http://[::1]:80/a@b"`, `"http://host:80…"`,
		`"http://host:80 refuses ada@example.com"`, "must be scheme://host[:port]", "mailto:ada@example.com", "a token begins with hln1., as",
		"holon_call_principals_total", "holon_abcdefghijklmnop", "(-----BEGIN CERTIFICATE-----)", "spiffe://shop/node/a",
		"holon db init 'postgres://ada@db/shop?sslkey=/etc/ada.key&require_auth=scram-sha-256'", `"postgres://db:5432/sho…"`,
	} {
		require.Equal(t, text, configs.HideSecrets(text))
	}
}

// TestSecretsOfListItems are known before the list is read, which it never is in a file with bad syntax.
func TestSecretsOfListItems(t *testing.T) {
	type account struct {
		Password string `yaml:"password" secret:"true" help:"h"`
	}
	type bank struct {
		Accounts []account `yaml:"accounts" help:"h"`
	}
	s := place(t)
	put(t, s.Dir, "holon.yaml", "bank:\n  accounts:\n    - password: hunter2: x\n")
	_, err := configs.Load(s, modules(), configs.Section{Key: "bank", Into: &bank{}})
	require.Error(t, err)
	require.NotContains(t, err.Error(), "hunter2")
}
