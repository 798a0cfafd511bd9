package main

import (
	"bytes"
	"io/fs"
	"net/http"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
)

// These tests check the claims and the example command in README.md.

func TestUnder1200Lines(t *testing.T) {
	t.Parallel()
	lines := 0
	require.NoError(t, fs.WalkDir(os.DirFS("."), ".", func(name string, _ fs.DirEntry, err error) error {
		if ext := path.Ext(name); err != nil || ext != ".go" && ext != ".sql" || strings.HasSuffix(name, "_test.go") || strings.HasSuffix(name, ".gen.go") {
			return err
		}
		text, err := os.ReadFile(name)
		lines += bytes.Count(text, []byte("\n"))
		return err
	}))
	require.Positive(t, lines)
	require.Less(t, lines, 1200)
}

func TestDocumentedCurlCommand(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("README.md")
	require.NoError(t, err)
	curl := regexp.MustCompile(`curl -s 127\.0\.0\.1:8080(\S+) -H 'Content-Type: application/json' \\\s+-d '(.*)'`).FindSubmatch(page)
	require.NotNil(t, curl, "the curl command in README.md no longer matches this pattern")
	n := modulestest.Start(t, modulestest.InProcess, allModules())
	reply := n.Do(t, modulestest.Request{Method: http.MethodPost, Path: string(curl[1]), Body: string(curl[2])})
	require.Equal(t, http.StatusCreated, reply.Status, "%s", reply.Body)
}
