package loader_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs/runtime/loader"
)

type laterRoute struct {
	Name string `yaml:"name" help:"what it is called"`
	Cors string `yaml:"cors" help:"who may ask"`
}

type laterSection struct {
	Grace string `yaml:"grace" help:"how long"`
	Mail  struct {
		Host string `yaml:"host" help:"where"`
	} `yaml:"mail"`
	Routes []laterRoute `yaml:"routes" help:"a list"`
}

type earlierSection struct {
	Routes []struct {
		Name string `yaml:"name" help:"what it is called"`
	} `yaml:"routes" help:"a list"`
}

const laterFile = `
user:
  grace: 5s
  mail:
    host: mx
  routes:
    - name: a
      cors: "*"
`

// A release ignores each setting of a later release with a warning, but still rejects typos.
func TestSettingsOfALaterRelease(t *testing.T) {
	t.Parallel()
	later, err := loader.Load(loader.Sources{File: "none"}, modules(), loader.Section{Key: "user", Into: &laterSection{}})
	require.NoError(t, err)
	known := map[string]string{}
	for _, name := range later.Known() {
		known[name] = "0.9.0"
	}
	require.Contains(t, known, "user.routes[].cors")
	require.Contains(t, known, "http.addr")

	var was earlierSection
	path := filepath.Join(t.TempDir(), "holon.yaml")
	require.NoError(t, os.WriteFile(path, []byte(laterFile), 0o600))
	load := func(env string, later map[string]string) (*loader.Loaded, error) {
		return loader.Load(loader.Sources{File: path, Env: []string{env}, Later: later}, modules(), loader.Section{Key: "user", Into: &was})
	}
	_, err = load("", nil)
	require.ErrorContains(t, err, `unknown key "grace" in user`)
	l, err := load("HOLON_USER_GRACE=7s", known)
	require.NoError(t, err)
	require.Len(t, l.Warnings, 4)
	require.Contains(t, l.Warnings[0], "user.grace (file "+path+":3:3) is a setting of release 0.9.0")
	require.Contains(t, l.Warnings[2], "user.routes[0].cors")
	require.Contains(t, l.Warnings[3], "user.grace (env HOLON_USER_GRACE)")
	require.Equal(t, "a", was.Routes[0].Name)

	require.NoError(t, os.WriteFile(path, []byte("user:\n  gracee: 5s\n"), 0o600))
	_, err = load("", known)
	require.ErrorContains(t, err, `unknown key "gracee" in user`)
}
