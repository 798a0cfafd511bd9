package console

import (
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// maxTotalBytes limits the total size of the files that a browser loads. They are served uncompressed, so every byte slows the page
// down.
const maxTotalBytes = 280_000

// vendorChecksums has the SHA-256 of each vendored file, as published in the npm packages lit-html 3.3.3 and
// @dagrejs/dagre 3.1.5.
var vendorChecksums = map[string]string{
	"lit-html/lit-html.js":          "b878e7f95dec8a9b6e9b217faca6b6a11bad82ebc44c0caa77419ed83edd81f2",
	"lit-html/directive.js":         "3344c4f41c69cd0701d3937e8f9ef90bd845614bf6456d0b8314b7c51d415b9d",
	"lit-html/directive-helpers.js": "f7fb1154b8f72ed2cc08b05eaeed71c99270e9ad2d48620ed24688a1af4c2b62",
	"lit-html/directives/repeat.js": "083140026ecd8665fedd15b17769f9d516252a9f1502f1e91e6967686ee82626",
	"dagre/dagre.esm.js":            "a9a17e4a52dbd0be77c4a529565e6bd88f0c31ead7461d905f02fe646a27df27",
	"dagre/LICENSE":                 "6a349742a6cb219d5a2fc8d0844f6d89a6efc62e20c664450d884fc7ff2d6015",
	"lit-html/LICENSE":              "2b66f9390afde29edfe4314daff93f01fb182e1178053e228120178987e5db75",
}

const vendorDir = "vendor/"

func TestTotalSizeAndVendorChecksums(t *testing.T) {
	t.Parallel()
	size, vendor := 0, 0
	forEachFile(t, func(name, text string) {
		if !strings.HasSuffix(name, "/LICENSE") {
			size += len(text)
		}
		if theirs, ok := strings.CutPrefix(name, vendorDir); ok {
			vendor++
			sum := sha256.Sum256([]byte(text))
			require.Equal(t, vendorChecksums[theirs], hex.EncodeToString(sum[:]), name)
		}
	})
	require.Less(t, size, maxTotalBytes)
	require.Len(t, vendorChecksums, vendor)
}

// unsafePatterns matches code that turns text into markup or script, or loads from another host. The content security policy blocks
// most of that, but only at run time.
var unsafePatterns = regexp.MustCompile(`unsafeHTML|unsafeSVG|innerHTML|outerHTML|insertAdjacentHTML|document\.write|\beval\b|new Function|styleMap| style="|//[a-z0-9-]+\.[a-z]|@import|url\(['"]?[^#'"]`)

func TestFilesHaveNoUnsafePatterns(t *testing.T) {
	t.Parallel()
	forEachFile(t, func(name, text string) {
		if !strings.HasPrefix(name, vendorDir) {
			require.Empty(t, unsafePatterns.FindAllString(text, -1), name)
		}
	})
	for _, wrong := range []string{`x.innerHTML = y`, `<b style="color: red">`, `import 'https://cdn.example.com/x.js'`, `background: url(x.png)`} {
		require.Regexp(t, unsafePatterns, wrong)
	}
}

func forEachFile(t *testing.T, check func(name, text string)) {
	t.Helper()
	require.NoError(t, fs.WalkDir(Files(), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := fs.ReadFile(Files(), name)
		check(name, string(text))
		return err
	}))
}
