package loader_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs/runtime/loader"
)

// The test adds files from the last searched folder to the first, and the newest must win each time.
func TestSearchTakesTheNearestFile(t *testing.T) {
	s := testSources(t)
	home := filepath.Join(filepath.Dir(s.Etc), "home")
	reads := func(want, name string) {
		t.Helper()
		l, err := loader.Load(s, nil)
		require.NoError(t, err)
		require.Equal(t, want, l.File)
		require.Equal(t, name, l.Config.Name)
	}
	reads("", "")
	etc := writeFile(t, s.Etc, "holon/holon.yaml", "name: etc")
	reads(etc, "etc")
	own := writeFile(t, home, ".config/holon/holon.yaml", "name: home")
	reads(own, "home")
	s.Env = append(s.Env, "XDG_CONFIG_HOME=relative/ignored")
	reads(own, "home")
	s.Env[len(s.Env)-1] = "XDG_CONFIG_HOME=" + filepath.Join(home, "xdg")
	reads(etc, "etc") // XDG_CONFIG_HOME replaces ~/.config
	reads(writeFile(t, home, "xdg/holon/holon.yaml", "name: xdg"), "xdg")
	writeFile(t, s.Dir, "holon.yaml", "name: here")
	reads("holon.yaml", "here")
	writeFile(t, s.Dir, "other.yaml", "name: other")
	s.Env = append(s.Env, "HOLON_CONFIG=other.yaml")
	reads("other.yaml", "other")
	s.File = writeFile(t, s.Dir, "third.yaml", "name: third")
	reads(s.File, "third")
	s.File = "none"
	reads("", "")
	s.File = "./none"
	_, err := loader.Load(s, nil)
	require.ErrorContains(t, err, `flag --config  there is no file "./none"`)
}

func TestSearchSkipsImpossiblePaths(t *testing.T) {
	s := testSources(t)
	s.Env = []string{"HOME=/dev/null"}
	l, err := loader.Load(s, nil)
	require.NoError(t, err)
	require.Empty(t, l.File)
	s.Env = nil
	_, err = loader.Load(s, nil)
	require.NoError(t, err)
}

func TestFileThatCannotBeRead(t *testing.T) {
	s := testSources(t)
	require.NoError(t, os.Mkdir(filepath.Join(s.Dir, "holon.yaml"), 0o755))
	_, err := loader.Load(s, nil)
	require.EqualError(t, err, "holon: config error  holon.yaml  cannot read the file: is a directory\n"+
		"  see: holon config show --source")
}

func TestEmptyFiles(t *testing.T) {
	for name, text := range map[string]string{
		"empty": "", "blank": "\n \n", "comment": "# nothing\n", "byte order mark": "\uFEFF", "braces": "{}\n",
		"header": "---\n", "header and end": "---\n# x\n...\n", "two headers": "---\n---\n",
		"empty groups": "http:\nlog: ~\ndata: {}\n", "null": "null\n",
	} {
		t.Run(name, func(t *testing.T) {
			s := testSources(t)
			writeFile(t, s.Dir, "holon.yaml", text)
			l, err := loader.Load(s, nil)
			require.NoError(t, err)
			require.Equal(t, loader.Default(), l.Config)
			require.Equal(t, "holon.yaml", l.File)
		})
	}
}

func TestFileOfTheGreatestSize(t *testing.T) {
	s := testSources(t)
	writeFile(t, s.Dir, "holon.yaml", "name: n1\n#"+strings.Repeat("x", loader.MaxFile-10))
	l, err := loader.Load(s, nil)
	require.NoError(t, err)
	require.Equal(t, "n1", l.Config.Name)
}
