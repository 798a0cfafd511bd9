package loader_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs/runtime/loader"
	"holon/configs/runtime/redact"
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
		require.Equal(t, want, redact.Secrets(text))
		require.Equal(t, want, redact.Secrets(want))
	}
	for _, text := range []string{
		"", "use postgres://user@host:5432/name", "http://host:8080/users/ada@example.com?page=2", `"http://[::1]:80/a@b"`, `"http://host:80…"`,
		`"http://host:80 refuses ada@example.com"`, "must be scheme://host[:port]", "mailto:ada@example.com", "a token begins with hln1., as",
		"holon_call_principals_total", "holon_abcdefghijklmnop", "(-----BEGIN CERTIFICATE-----)", "spiffe://shop/node/a",
		"holon db init 'postgres://ada@db/shop?sslkey=/etc/ada.key&require_auth=scram-sha-256'", `"postgres://db:5432/sho…"`,
	} {
		require.Equal(t, text, redact.Secrets(text))
	}
}

// The secrets of list items must be masked even if a syntax error prevents the list from being decoded.
func TestSecretsOfListItems(t *testing.T) {
	type account struct {
		Password string `yaml:"password" secret:"true" help:"h"`
	}
	type bank struct {
		Accounts []account `yaml:"accounts" help:"h"`
	}
	s := testSources(t)
	writeFile(t, s.Dir, "holon.yaml", "bank:\n  accounts:\n    - password: hunter2: x\n")
	_, err := loader.Load(s, modules(), loader.Section{Key: "bank", Into: &bank{}})
	require.Error(t, err)
	require.NotContains(t, err.Error(), "hunter2")
}

// A secret must never reach a terminal or a log, whatever is wrong with the file.
func TestSecretsAreNeverRepeated(t *testing.T) {
	for name, text := range map[string]string{
		"unknown key on its line":      "shop: {token: hunter2, colour: red}",
		"unknown key before it":        "shop: {colour: red, token: hunter2}",
		"mistyped key":                 "shop:\n  tokn: hunter2\n",
		"mistyped key in capitals":     "shop:\n  TOKN : hunter2\n",
		"key split into a group":       "cluster:\n  secret: hunter2\n",
		"key given twice":              "shop:\n  token: x\n  token: hunter2\n",
		"wrong kind":                   "shop:\n  token: [hunter2]\n",
		"wrong kind on the next line":  "shop:\n  token:\n    sub: hunter2\n",
		"wrong item":                   "shop:\n  door:\n    spares:\n    - a\n    - {hunter2: x}\n",
		"empty item":                   "shop:\n  door:\n    spares: [a, '', hunter2]\n",
		"bad syntax on its line":       "shop:\n  token: hunter2: x\n",
		"bad syntax in a block":        "shop:\n  token: |\n    x\n   \"hunter2\n",
		"bad syntax at the margin":     "shop:\n  token: |\nhunter2\n",
		"tag":                          "shop:\n  token: !!binary hunter2\n",
		"anchor":                       "shop:\n  token: &hunter2\n",
		"alias":                        "shop:\n  token: *hunter2\n",
		"shared under a wrong key":     "shared: &t hunter2\nshop: {token: *t}\n",
		"shared below its anchor":      "x-t: &t\n  \"ada:hunter2\nshop: {token: *t}\n",
		"shared in a block":            "x-t: &t >\n  ada:hunter2\x01\nshop: {token: *t}\n",
		"shared in a list":             "x-t: &t [hunter2, '']\nshop: {door: {spares: *t}}\n",
		"shared in a long list":        "x-t: &t\n- [hunter2]\nshop: {door: {spares: *t}}\n",
		"control character":            "shop:\n  token: hunter2\x01\n",
		"invalid UTF-8 in a long text": "shop:\n  token: >\n    line\n\n    hunter2 \xff\n",
	} {
		t.Run(name, func(t *testing.T) {
			s := testSources(t)
			writeFile(t, s.Dir, "holon.yaml", text)
			_, err := loader.Load(s, modules(), loader.Section{Key: "shop", Into: newShop()})
			require.Error(t, err)
			require.NotContains(t, err.Error(), "hunter2")
		})
	}
}

func TestSecretsAreListedAsStars(t *testing.T) {
	s := testSources(t)
	writeFile(t, s.Dir, "holon.yaml", "shop:\n  token: hunter2\n")
	l, err := loader.Load(s, modules(), loader.Section{Key: "shop", Into: newShop()})
	require.NoError(t, err)
	require.Equal(t, loader.Entry{
		Key: "shop.token", Value: "***", Source: "file holon.yaml:2:10", Env: "HOLON_SHOP_TOKEN",
		Help: "opens the safe", Secret: true,
	}, findEntry(t, l, "shop.token"))
	require.Equal(t, "[]", findEntry(t, l, "shop.door.spares").Value, "that a secret is not set is none")
	require.NotContains(t, fmt.Sprint(l.Entries()), "hunter2")
}

// leakyText is a type whose parse error repeats its input.
type leakyText struct{ text string }

func (p *leakyText) UnmarshalText(text []byte) error {
	return fmt.Errorf("I do not like %s\nat all", text)
}

func (p leakyText) MarshalText() ([]byte, error) { return []byte(p.text), nil }

func TestTypesWithTheirOwnText(t *testing.T) {
	type vault struct {
		Plain leakyText `yaml:"plain" help:"h"`
		Safe  leakyText `yaml:"safe" help:"h" secret:"true"`
	}
	s := testSources(t)
	s.Env = append(s.Env, "HOLON_VAULT_PLAIN=this", "HOLON_VAULT_SAFE=hunter2")
	_, err := loader.Load(s, modules(), loader.Section{Key: "vault", Into: &vault{}})
	all := configErrors(t, err)
	require.Len(t, all, 2)
	require.Equal(t, "vault.plain cannot be read: I do not like this", all[0].Message)
	require.Equal(t, "vault.safe cannot be read", all[1].Message)
	require.NotContains(t, err.Error(), "hunter2")
}
