package console

import (
	"embed"
	"io/fs"
)

//go:embed static
var static embed.FS

// Files returns the static files of the web console, with index.html at the root.
func Files() fs.FS {
	files, err := fs.Sub(static, "static")
	if err != nil {
		panic(err) // cannot happen: the folder is embedded above
	}
	return files
}
