// Package docs holds no code: it tests the manual's links and samples.
package docs

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"unicode"

	"github.com/stretchr/testify/require"
)

var (
	fence   = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	heading = regexp.MustCompile(`(?m)^#+ +(.+)$`)
	link    = regexp.MustCompile(`\[([^\]]*)\]\(([^)\s"]+)\)`)
	// goName is the text of a link that names a function, a method or a type.
	goName = regexp.MustCompile("^`(\\w+(?:\\.\\w+)?)`$")
)

// TestLinks checks every relative link and anchor in the pages, and that the README leads to each page. A link to a Go file
// whose text is a name, such as `Type.Method`, must lead to the file that declares it.
func TestLinks(t *testing.T) {
	t.Parallel()
	pages := glob(t, manualPages...)
	faults, linked := check(repository, append(pages, glob(t, "docs/examples/*/README.md")...))
	require.Empty(t, faults)
	for _, page := range pages {
		index := "README.md"
		if path.Dir(page) == "docs/reference" && path.Base(page) != "README.md" {
			index = "docs/reference/README.md"
		}
		require.True(t, page == index || slices.Contains(linked[index], page), "%s does not link to %s", index, page)
	}
}

// TestInstalledLinks checks the links and anchors of the manual that make install and the packages ship, whose readers have no source tree.
func TestInstalledLinks(t *testing.T) {
	t.Parallel()
	read(t, "Makefile") // so that a change of it invalidates the cached result
	prefix := t.TempDir()
	out, err := exec.CommandContext(t.Context(), "make", "-C", "..", "install-docs", "DESTDIR=", "PREFIX="+prefix).CombinedOutput()
	require.NoError(t, err, "%s", out)

	installed := os.DirFS(path.Join(prefix, "share/doc/holon"))
	var pages []string
	require.NoError(t, fs.WalkDir(installed, ".", func(file string, _ fs.DirEntry, err error) error {
		if path.Ext(file) == ".md" {
			pages = append(pages, file)
		}
		return err
	}))
	require.Subset(t, pages, glob(t, "README.md", "docs/*.md", "docs/reference/*.md"))
	faults, _ := check(installed, pages)
	require.Empty(t, faults, "link to a page in docs/reference, or add the file to LINKED_CODE in the Makefile")
}

// TestLinksFromSource checks that the pages and anchors exist which messages, comments and example files name.
func TestLinksFromSource(t *testing.T) {
	t.Parallel()
	anchorsOf := cachedAnchors(repository)
	mention := regexp.MustCompile(`\b(docs/[\w/-]+\.md)(?:#([\w-]+))?`)
	for _, file := range filesBelow(t, "cluster", "cmd", "configs", "docs/examples", "modules", "transport") {
		if text := read(t, file); strings.Contains(text, ".md") { // much faster than the regular expression
			for _, found := range mention.FindAllStringSubmatch(text, -1) {
				headings := anchorsOf(found[1])
				require.True(t, headings != nil && (found[2] == "" || slices.Contains(headings, found[2])), "%s names %s", file, found[0])
			}
		}
	}
}

// TestLinksBite plants faults: a check that cannot fail is no check.
func TestLinksBite(t *testing.T) {
	t.Parallel()
	faults, _ := check(fstest.MapFS{
		"a.md":   {Data: []byte("# A `b` (c), d\n[x](a.md#a-b-c-d) [x](#a-b-c-d) [x](https://example.com/#y) [x](d/) [x](d/b.md#twice-1)\n```\n[x](code.md)\n```\n")},
		"d/b.md": {Data: []byte("## Twice\n## Twice\n[x](../a.md) [x](a.md) [x](../a.md#e) [x](#twice-2) [x](../../a.md)\n")},
	}, []string{"a.md", "d/b.md"})
	require.Equal(t, []string{"d/b.md: a.md", "d/b.md: ../a.md#e", "d/b.md: #twice-2", "d/b.md: ../../a.md"}, faults)

	for text, found := range map[string]bool{"`T`": true, "`T.Run`": true, "`run`": true, "`a.go`": true, "`Run`": false, "`U.Run`": false, "`T.Ru`": false} {
		faults, _ = check(fstest.MapFS{
			"a.md": {Data: []byte("[" + text + "](a.go)")},
			"a.go": {Data: []byte("package a\ntype T int\nfunc (t *T) Run() {}\nfunc run() {}\n")},
		}, []string{"a.md"})
		require.Equal(t, found, len(faults) == 0, text)
	}
}

// check returns the links that lead nowhere, and the files that each page links to.
func check(root fs.FS, pages []string) (faults []string, linked map[string][]string) {
	linked, anchorsOf := make(map[string][]string), cachedAnchors(root)
	for _, page := range pages {
		raw, err := fs.ReadFile(root, page)
		if err != nil {
			return []string{err.Error()}, nil
		}
		for _, found := range link.FindAllStringSubmatch(fence.ReplaceAllString(string(raw), ""), -1) {
			file, anchor, _ := strings.Cut(found[2], "#")
			if strings.Contains(file, "://") {
				continue
			}
			to := page
			if file != "" {
				to = path.Join(path.Dir(page), file)
			}
			linked[page] = append(linked[page], to)
			_, err := fs.Stat(root, to)
			if err != nil || anchor != "" && !slices.Contains(anchorsOf(to), anchor) || !declares(root, to, found[1]) {
				faults = append(faults, page+": "+found[2])
			}
		}
	}
	return faults, linked
}

// declares reports whether a Go file declares what the text of a link names. It is true for all other links.
func declares(root fs.FS, file, text string) bool {
	name := goName.FindStringSubmatch(text)
	if name == nil || path.Ext(file) != ".go" || path.Ext(name[1]) == ".go" {
		return true
	}
	source, err := fs.ReadFile(root, file)
	if err != nil {
		return false
	}
	declaration := `(func|type) ` + name[1]
	if receiver, method, is := strings.Cut(name[1], "."); is {
		declaration = `func \((\w+ )?\*?` + receiver + `(\[.*\])?\) ` + method
	}
	return regexp.MustCompile(`(?m)^` + declaration + `\b`).Match(source)
}

// cachedAnchors is like anchors, but parses each page only once.
func cachedAnchors(root fs.FS) func(page string) []string {
	byPage := make(map[string][]string)
	return func(page string) []string {
		if byPage[page] == nil {
			byPage[page] = anchors(root, page)
		}
		return byPage[page]
	}
}

// anchors returns those of a page's headings, by GitHub's rules.
func anchors(root fs.FS, page string) (all []string) {
	raw, err := fs.ReadFile(root, page)
	if err != nil {
		return nil
	}
	seen := make(map[string]int)
	for _, found := range heading.FindAllStringSubmatch(fence.ReplaceAllString(string(raw), ""), -1) {
		name := strings.Map(func(c rune) rune {
			switch {
			case c == ' ':
				return '-'
			case c == '-', c == '_', unicode.IsLetter(c), unicode.IsDigit(c):
				return unicode.ToLower(c)
			}
			return -1
		}, link.ReplaceAllString(found[1], "$1"))
		if n := seen[name]; n > 0 {
			all = append(all, fmt.Sprint(name, "-", n))
		} else {
			all = append(all, name)
		}
		seen[name]++
	}
	return all
}
