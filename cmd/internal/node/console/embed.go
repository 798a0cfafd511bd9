// Package console embeds the web page on the admin port that shows a running cluster. The files in static/ are served unchanged,
// without a build step. Package adminapi serves them, and the routes from which the page gets its data.
//
// Building holon therefore needs only Go. The cost is that no compiler checks the scripts, so tests in a browser do.
//
// The page keeps its console key in the tab's session storage, and sends it in a header. It uses no cookie, because a cookie for
// 127.0.0.1 would be sent to every port of the machine. The cost is that the user must run "holon console" again after closing the last
// tab.
//
// The console is served with Cross-Origin-Opener-Policy, so that a page which opens the console keeps no handle on it. The cost is
// about 30 ms before the first paint in a new tab.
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
