package loader_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs/runtime/loader"
)

const databaseURL = "postgres://holon:hunter2@db/holon"

func TestSecretsFromFiles(t *testing.T) {
	t.Parallel()
	for name, saved := range map[string]func(string) string{
		"bare":    func(s string) string { return s },
		"echo":    func(s string) string { return s + "\n" },
		"editor":  func(s string) string { return s + "\n\n" },
		"notepad": func(s string) string { return "\ufeff" + strings.ReplaceAll(s+"\n", "\n", "\r\n") },
		"powershell": func(s string) string {
			return "\xff\xfe" + strings.Join(strings.Split(strings.ReplaceAll(s+"\n", "\n", "\r\n"), ""), "\x00") + "\x00"
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, shop := testSources(t), newShop()
			writeFile(t, s.Dir, "holon.yaml", "database: postgres://weaker/holon")
			path := writeFile(t, s.Dir, "database", saved(databaseURL))
			writeFile(t, s.Dir, "token", saved(" two\nlines "))
			writeFile(t, s.Dir, "spares", saved("a, b\n\nc"))
			s.Env = append(s.Env, "HOLON_DATABASE_FILE="+path, "HOLON_SHOP_TOKEN_FILE=token", "HOLON_SHOP_TOKEN=", "HOLON_SHOP_DOOR_SPARES_FILE=spares")
			l, err := loader.Load(s, modules(), loader.Section{Key: "shop", Into: shop})
			require.NoError(t, err)
			require.Empty(t, l.Warnings)
			require.Equal(t, databaseURL, l.Config.Database)
			require.Equal(t, " two\nlines ", shop.Token)
			require.Equal(t, []string{"a", "b", "c"}, shop.Door.Spares)
			require.Equal(t, "env HOLON_DATABASE_FILE ("+path+")", findEntry(t, l, "database").Source)
			require.Equal(t, "***", findEntry(t, l, "database").Value)
			require.Contains(t, l.Known(), "shop.token_file", "an earlier release learns of the variable by this name")
		})
	}
}

func TestUnusableSecretFiles(t *testing.T) {
	t.Parallel()
	s := testSources(t)
	good := writeFile(t, s.Dir, "good", databaseURL)
	cases := map[string]string{
		filepath.Join(s.Dir, "nothing"):                                             `there is no file "` + s.Dir + `/nothing"`,
		writeFile(t, s.Dir, "empty", " \r\n"):                                       "is empty",
		writeFile(t, s.Dir, "raw", "hunter2\xff"):                                   "is not text",
		writeFile(t, s.Dir, "huge", strings.Repeat("hunter2 ", loader.MaxFile/8+1)): "larger than 4MiB",
		s.Dir:                          "is a folder",
		"":                             "the path is empty",
		databaseURL:                    "not the secret itself",
		"/hunter2/x+y=":                "not the secret itself",
		"//hunter2/x+y=":               "not the secret itself",
		strings.Repeat("hunter2", 100): "not the secret itself",
	}
	if locked := writeFile(t, s.Dir, "locked", databaseURL); os.Getuid() != 0 {
		require.NoError(t, os.Chmod(locked, 0))
		cases[locked] = "permission denied"
	}
	for path, want := range cases {
		s.Env = []string{"HOLON_DATABASE_FILE=" + path}
		l, err := loader.Load(s, modules())
		require.Len(t, configErrors(t, err), 1, want)
		require.ErrorContains(t, err, "env HOLON_DATABASE_FILE ")
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error()+findEntry(t, l, "database").Source, "hunter2")
	}

	s.Env = []string{"HOLON_DATABASE_FILE=" + good, "HOLON_DATABASE=" + databaseURL}
	_, err := loader.Load(s, modules())
	require.ErrorContains(t, err, "HOLON_DATABASE is set too")
	require.NotContains(t, err.Error(), "hunter2")

	s.Env = []string{"HOLON_DATABASE_FIEL=" + good}
	_, err = loader.Load(s, modules())
	require.ErrorContains(t, err, `did you mean "HOLON_DATABASE_FILE"?`)

	s.Env = []string{"HOLON_DATABASE_ROLE=shop"} // not a typo: a template builds the URL from it
	l, err := loader.Load(s, modules())
	require.NoError(t, err)
	require.Len(t, l.Warnings, 1)
}

// A module may have encrypted data with a key that ends in a newline, so only the node's own secrets are trimmed.
func TestTrailingNewlineInSecretVariable(t *testing.T) {
	t.Parallel()
	s, shop := testSources(t), newShop()
	s.Env = []string{"HOLON_DATABASE=" + databaseURL + "\r\n", "HOLON_SHOP_TOKEN=hunter2\n", "HOLON_SHOP_DOOR_SPARES=a,b\n"}
	l, err := loader.Load(s, modules(), loader.Section{Key: "shop", Into: shop})
	require.NoError(t, err)
	require.Equal(t, databaseURL, l.Config.Database)
	require.Equal(t, []string{"a", "b"}, shop.Door.Spares)
	require.Equal(t, "hunter2\n", shop.Token)
	require.Len(t, l.Warnings, 1)
	require.Contains(t, l.Warnings[0], "HOLON_SHOP_TOKEN ends with a newline")
	require.NotContains(t, l.Warnings[0], "hunter2")
}

func TestOwnFileSettingOfAModuleKeepsItsVariable(t *testing.T) {
	t.Parallel()
	var mail struct {
		Key     string `yaml:"key" secret:"true" help:"h"`
		KeyFile string `yaml:"key_file" help:"h"`
	}
	section := loader.Section{Key: "mail", Into: &mail}
	text, err := loader.Reference(section)
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(text, "HOLON_MAIL_KEY_FILE"))
	require.Contains(t, text, "# --database, HOLON_DATABASE, HOLON_DATABASE_FILE\n")

	s := testSources(t)
	s.Env = []string{"HOLON_MAIL_KEY=k", "HOLON_MAIL_KEY_FILE=/made/later"}
	_, err = loader.Load(s, modules(), section)
	require.NoError(t, err)
	require.Equal(t, "k", mail.Key)
	require.Equal(t, "/made/later", mail.KeyFile)
}
