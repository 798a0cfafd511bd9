package docs

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	repository  = os.DirFS("..")
	manualPages = []string{"*.md", "docs/*.md", "docs/reference/*.md"}
	codeBlock   = regexp.MustCompile("(?ms)^ *```(?:go|sql|js)\n(.*?)^ *```$")
	// wholeFile matches a block of code that begins with the path of its file. The system tests write such files and build them.
	wholeFile = regexp.MustCompile(`^(//|--) modules/\S+\n`)
	// comment matches a Go comment, but no directive such as //holon:idempotent.
	comment = regexp.MustCompile(`(?m)(^|\s)// .*`)
)

// TestSamplesAreCompiled checks that every sample of Go, SQL or JavaScript quotes a file that tests run. A sample may have its own comments,
// and may leave out lines where it has an empty line.
func TestSamplesAreCompiled(t *testing.T) {
	t.Parallel()
	var sources []string
	for _, file := range slices.Concat(
		filesBelow(t, "docs/examples", "cmd/systemtest/testdata/calc", "cmd/systemtest/testdata/invite", "cmd/systemtest/testdata/library"),
		glob(t, "cmd/systemtest/docs_adopt_test.go", "cmd/systemtest/interop/orms/*.go", "cmd/systemtest/interop/broker/nats/*/*.go"),
		glob(t, "cmd/systemtest/interop/http2/module_grpc_test.go", "cmd/systemtest/events_webhooks_test.go"),
		glob(t, "cmd/systemtest/interop/broker/debezium_copy_test.go"),
	) {
		if ext := path.Ext(file); ext == ".go" || ext == ".sql" || ext == ".js" {
			sources = append(sources, withoutLayout(read(t, file)))
		}
	}
	pageOf, wholeFiles := make(map[string]string), 0
	for _, page := range glob(t, manualPages...) {
		for _, block := range codeBlock.FindAllStringSubmatch(read(t, page), -1) {
			if wholeFile.MatchString(block[1]) {
				sources = append(sources, withoutLayout(block[1]))
				wholeFiles++
			} else {
				pageOf[block[1]] = page
			}
		}
	}
	require.NotEmpty(t, pageOf)
	require.Equal(t, 8, wholeFiles, "TestNewProgram builds six whole files, and TestModuleTestAsShown two; a further file needs a test too")
	for sample, page := range pageOf {
		parts := strings.Split(sample, "\n\n")
		if !slices.ContainsFunc(sources, func(source string) bool {
			return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(source, withoutLayout(part)) })
		}) {
			t.Errorf("no tested file has this sample of %s; add it to docs/examples/recipes/samples_test.go:\n%s", page, sample)
		}
	}
}

// withoutLayout removes comments, and reduces all white space to single blanks.
func withoutLayout(code string) string {
	return strings.Join(strings.Fields(comment.ReplaceAllString(code, "")), " ")
}

// glob returns the files that match the patterns. Each pattern must match a file.
func glob(t *testing.T, patterns ...string) (files []string) {
	t.Helper()
	for _, pattern := range patterns {
		found, err := fs.Glob(repository, pattern)
		require.NoError(t, err)
		require.NotEmpty(t, found, pattern)
		files = append(files, found...)
	}
	return files
}

// filesBelow returns the regular files in the folders and their subfolders.
func filesBelow(t *testing.T, folders ...string) (files []string) {
	t.Helper()
	for _, folder := range folders {
		require.NoError(t, fs.WalkDir(repository, folder, func(file string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Type().IsRegular() {
				files = append(files, file)
			}
			return err
		}))
	}
	return files
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := fs.ReadFile(repository, file)
	require.NoError(t, err)
	return string(text)
}
