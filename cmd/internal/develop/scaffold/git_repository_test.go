package scaffold

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

var copiedGitURLs = map[string]*gitRepository{
	"https://example.com/team/holon":                             {"https://example.com/team/holon", ""},
	"https://ada@example.com/team/holon.git@release/1.2":         {"https://ada@example.com/team/holon.git", "release/1.2"},
	"https://example.com/team/holon/tree/main":                   {"https://example.com/team/holon", "main"},
	"https://example.com/a/b/holon/-/tree/v1.2.0?ref_type=heads": {"https://example.com/a/b/holon", "v1.2.0"},
	"https://example.com/team/holon?tab=readme":                  {"https://example.com/team/holon", ""},
	"git@example.com:team/holon.git":                             {"git@example.com:team/holon.git", ""},
	"git@example.com:/srv/holon.git@v1":                          {"git@example.com:/srv/holon.git", "v1"},
	"ssh://git@example.com:2222/holon#abc123":                    {"ssh://git@example.com:2222/holon", "abc123"},
	"file:///srv/holon.git":                                      {"file:///srv/holon.git", ""},
	"ftp://example.com/holon":                                    nil,
	"ext::command":                                               nil,
	"../missing@main":                                            nil,
	"":                                                           nil,
}

func FuzzParseGitRepository(f *testing.F) {
	for text := range copiedGitURLs {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got := parseGitRepository(text)
		if want, isKnown := copiedGitURLs[text]; isKnown {
			require.Equal(t, want, got, text)
		}
		require.False(t, got != nil && strings.HasPrefix(got.revision, "-"), "git would take it for a flag")
	})
}

func TestCheckOutHolon(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	commandRunner{dir: dir}.mustRun(t, "", "sh", "-ec", `git init -q -b main work; cd work
		commit() { echo "module $1" > go.mod; echo $2 > version; git add .; git -c user.name=t -c user.email=t@example.com commit -qm $2; }
		commit other 0; git tag v0; commit holon 1; git tag v1; commit holon 2; git branch release/2; commit holon 3
		git clone -q --bare . ../bare.git; cp -R ../bare.git ../a@b`)
	for text, want := range map[string]string{
		"DIR/bare.git": "3", "DIR/bare.git@release/2": "2", "file://DIR/bare.git@v1": "1", "DIR/work@v1": "1", "file://DIR/work": "3", "file://DIR/a@b": "3",
		"DIR/bare.git@v0": "not holon's repository", "DIR/bare.git@v9": "cannot check out v9", "file://DIR/missing": "cannot check out HEAD",
	} {
		text = strings.Replace(text, "DIR", dir, 1)
		source, err := ParseHolonSource(text, false)
		require.NoError(t, err)
		folder := t.TempDir()
		if err := source.repository.checkOutHolon(t.Context(), folder, io.Discard); len(want) > 1 {
			require.ErrorContains(t, err, want)
		} else {
			require.NoError(t, err)
			require.Equal(t, want+"\n", readText(t, filepath.Join(folder, "version")), text)
		}
		_, err = ParseHolonSource(text, true)
		require.ErrorContains(t, err, "--link needs a folder")
	}
}
