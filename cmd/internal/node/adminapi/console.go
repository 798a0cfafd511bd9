package adminapi

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash/fnv"
	"html"
	"io/fs"
	"net/http"
	"os"
	"path"
	"strings"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/console"
)

// ConsoleHandler serves the files of the console.
type ConsoleHandler struct {
	Program string
	// Dir has the files while somebody works on them, "" for those of the binary.
	Dir string
	// View is the node's view of the cluster.
	View func() *cluster.View
}

// mountConsole adds the page that shows the cluster to people. What it shows it asks for by itself, as any other client.
func (c *ConsoleHandler) mountConsole(mux *http.ServeMux) {
	files := console.Files()
	if dir := c.Dir; dir != "" {
		files = os.DirFS(dir)
	}
	mux.Handle("GET "+admin.ConsolePath, guarded(consoleFiles(files, c.Program)))
	mux.Handle("GET "+admin.ConsolePath+"icon.svg", guarded(http.HandlerFunc(c.consoleIcon)))
}

// consolePolicy has the page load and ask for nothing but what this port has. Text that clients wrote never becomes markup.
const consolePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types lit-html"

// guarded adds the headers that keep other pages away from the console, and the console away from other hosts.
func guarded(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, value := range map[string]string{
			"Content-Security-Policy": consolePolicy, "Referrer-Policy": "no-referrer", "X-Content-Type-Options": "nosniff",
			"Cross-Origin-Opener-Policy": "same-origin", "Cross-Origin-Resource-Policy": "same-origin",
			"Cache-Control": "no-cache", // a browser asks each time, and gets 304 while nothing has changed
		} {
			w.Header().Set(name, value)
		}
		h.ServeHTTP(w, r)
	})
}

// consoleTypes are the media types of the console's files. Those that the machine has on record may differ.
var consoleTypes = map[string]string{
	".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8", "": "text/plain; charset=utf-8",
}

// consoleFiles serves files, and no folders. Their ETag is that of their text: two builds may have the same version.
func consoleFiles(files fs.FS, program string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := strings.TrimPrefix(r.URL.Path, admin.ConsolePath)
		if name == "" {
			name = "index.html"
		}
		text, err := fs.ReadFile(files, name)
		if err != nil {
			http.NotFound(w, r)
			return
		}
		if name == "index.html" { // the commands that the page shows are those of this program
			text = bytes.ReplaceAll(text, []byte("holon"), []byte(html.EscapeString(program)))
		}
		sum := sha256.Sum256(text)
		w.Header().Set("ETag", `"`+hex.EncodeToString(sum[:12])+`"`)
		w.Header().Set("Content-Type", consoleTypes[path.Ext(name)])
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(text))
	})
}

// consoleIcon draws the icon in a colour made from the cluster's id, so that the tabs of several clusters can be told apart.
func (c *ConsoleHandler) consoleIcon(w http.ResponseWriter, _ *http.Request) {
	h := fnv.New32a()
	_, _ = h.Write([]byte(c.View().Cluster)) // a hash takes everything
	w.Header().Set("Content-Type", "image/svg+xml")
	fmt.Fprintf(w, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32"><g fill="none" stroke="hsl(%d 60%% 50%%)" stroke-width="4">`+
		`<circle cx="16" cy="16" r="13"/><circle cx="16" cy="16" r="4"/></g></svg>`, h.Sum32()%360)
}

// listPaths tells a program what there is, and shows a browser the console.
func listPaths(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Vary", "Accept")
	if strings.Contains(r.Header.Get("Accept"), "text/html") {
		http.Redirect(w, r, admin.ConsolePath, http.StatusFound)
		return
	}
	writeJSON(w, http.StatusOK, []string{
		"/console/", "/status", "/members", "/candidates", "/cluster", "/pulse", "/requests", "/meter", "/routes", "/canary", "/catalogue", "/events", "/schedules",
		"/log-level", "/livez", "/readyz", "/metrics", "/debug/pprof/",
	})
}

// opensConsole reports whether somebody follows a link to the console. A link may open the page: it holds nothing, and what it shows
// it asks for by itself.
func opensConsole(r *http.Request) bool {
	return r.Method == http.MethodGet && r.URL.Path == admin.ConsolePath &&
		r.Header.Get("Sec-Fetch-Mode") == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document"
}
