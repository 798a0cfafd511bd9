// Package console holds the page on the admin port that shows a running cluster. Its files are served as they are: there is
// nothing to build. Package node serves them and answers what they ask.
package console

import (
	"embed"
	"io/fs"
)

//go:embed static
var static embed.FS

// Files are the files of the page, with index.html at the top.
func Files() fs.FS {
	files, err := fs.Sub(static, "static")
	if err != nil {
		panic(err) // the name is valid: it is the one embedded above
	}
	return files
}
