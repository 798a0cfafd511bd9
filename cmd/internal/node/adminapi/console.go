package adminapi

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"html"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/console"
	"holon/cmd/internal/node/telemetry"
	"holon/cmd/internal/settings"
	"holon/modules"
	"holon/transport/status"
	"holon/transport/web"
)

// ConsoleHandler serves the static files of the web console.
type ConsoleHandler struct {
	Node     modules.Node
	Settings *settings.Settings
	// View returns the node's current view of the cluster.
	View func() *cluster.View
}

// mount adds the console's static files. The page fetches its data from the admin routes, like any other client.
func (c *ConsoleHandler) mount(mux *http.ServeMux) {
	files := console.Files()
	if c.Settings.DevConsoleDir != "" {
		files = os.DirFS(c.Settings.DevConsoleDir)
	}
	mux.Handle("GET "+admin.ConsolePath, withSecurityHeaders(consoleFileServer(files, c.Settings.Program.CommandName(), c.metaTags)))
	mux.Handle("GET "+admin.ConsolePath+"icon.svg", withSecurityHeaders(http.HandlerFunc(c.serveIcon)))
}

// metaTags returns the HTML tags from which the page learns how a command in a terminal reaches this node, and whether the program
// has tenants.
func (c *ConsoleHandler) metaTags() string {
	executable := c.Settings.Program.CommandName()
	if embedded := c.Settings.Sources.Program != nil; !embedded { // an application that embeds a node does not have its commands
		executable = executableForShell(executable)
	}
	dataDir, _ := filepath.Abs(c.Node.DataDir) // stays empty if the working directory is gone
	tags := fmt.Sprintf(`<meta name="executable" content="%s"><meta name="node" content="%s"><meta name="data-dir" content="%s">`,
		html.EscapeString(executable), html.EscapeString(c.Node.Name), html.EscapeString(dataDir))
	if c.Settings.Program.Tenant() != "" {
		tags += `<meta name="tenants">`
	}
	return tags
}

// executableForShell returns the program's name if PATH leads from that name to the running binary. Otherwise it returns the binary's
// path, as after `go run` or under `holon dev`.
func executableForShell(program string) string {
	running, err := os.Executable()
	if err != nil {
		return program
	}
	onPath, _ := exec.LookPath(program)
	found, _ := os.Stat(onPath) // SameFile is false for a missing file
	if self, _ := os.Stat(running); os.SameFile(found, self) {
		return program
	}
	return running
}

// contentSecurityPolicy lets the web console load resources only from the admin port. It also requires Trusted Types, so that
// untrusted text cannot be injected as HTML.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types lit-html"

// withSecurityHeaders adds the headers that isolate the console from other sites.
func withSecurityHeaders(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, value := range map[string]string{
			"Content-Security-Policy": contentSecurityPolicy, "Referrer-Policy": "no-referrer", "X-Content-Type-Options": "nosniff",
			"Cross-Origin-Opener-Policy": "same-origin", "Cross-Origin-Resource-Policy": "same-origin",
			"Cache-Control": "no-cache", // the browser revalidates each time, and gets 304 if nothing has changed
		} {
			w.Header().Set(name, value)
		}
		h.ServeHTTP(w, r)
	})
}

// consoleContentTypes has the media types by file extension. The system's own table is not used, because it varies between machines.
var consoleContentTypes = map[string]string{
	".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8", "": "text/plain; charset=utf-8",
}

// consoleFileServer serves files, but no folder listings. The ETag is a hash of the content, because two different builds may have the same
// version. The result of metaTags is added to the head of the page.
func consoleFileServer(files fs.FS, program string, metaTags func() string) http.Handler {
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
		if name == "index.html" { // make the page show commands under this program's name
			text = bytes.ReplaceAll(text, []byte("holon"), []byte(html.EscapeString(program)))
			text = bytes.Replace(text, []byte("</head>"), []byte(metaTags()+"</head>"), 1)
		}
		sum := sha256.Sum256(text)
		w.Header().Set("ETag", `"`+hex.EncodeToString(sum[:12])+`"`)
		w.Header().Set("Content-Type", consoleContentTypes[path.Ext(name)])
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(text))
	})
}

// serveIcon serves an icon whose colour depends on the cluster ID, so that the browser tabs of different clusters are easy to
// distinguish.
func (c *ConsoleHandler) serveIcon(w http.ResponseWriter, _ *http.Request) {
	h := fnv.New32a()
	_, _ = h.Write([]byte(c.View().Cluster)) // writing to a hash cannot fail
	w.Header().Set("Content-Type", "image/svg+xml")
	fmt.Fprintf(w, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32"><g fill="none" stroke="hsl(%d 60%% 50%%)" stroke-width="4">`+
		`<circle cx="16" cy="16" r="13"/><circle cx="16" cy="16" r="4"/></g></svg>`, h.Sum32()%360)
}

// isConsoleNavigation reports whether a browser is following a link to the console. Such a link is safe even from another site,
// because that site cannot read the page, and opening it changes nothing.
func isConsoleNavigation(r *http.Request) bool {
	return r.Method == http.MethodGet && r.URL.Path == admin.ConsolePath &&
		r.Header.Get("Sec-Fetch-Mode") == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document"
}

// mountConsoleSignIn adds the web console's sign-in routes. One route issues a single-use code, and the other exchanges that code for a
// key. A key does not authorize a new code, so a console cannot extend its own access.
func (a *Auth) mountConsoleSignIn(mux *http.ServeMux) {
	code := a.commandHandler("console", jsonCommand(a.consoleKeys.issueCode))
	mux.HandleFunc("POST /console/code", func(w http.ResponseWriter, r *http.Request) {
		if hasConsoleKey(r) {
			web.WriteProblem(w, r, a.errConsoleUnauthenticated("a console cannot open another console"))
			return
		}
		code(w, r)
	})
	mux.HandleFunc("POST /console/key", a.serveConsoleKey)
}

// serveConsoleKey exchanges the web console's single-use sign-in code for a key. The request needs no token, because the code
// authenticates it.
func (a *Auth) serveConsoleKey(w http.ResponseWriter, r *http.Request) {
	var req admin.ConsoleSessionKeyRequest
	if err := json.NewDecoder(io.LimitReader(r.Body, maxBodyBytes)).Decode(&req); err != nil {
		web.WriteProblem(w, r, status.New(status.Malformed, "", "the body is not JSON: %v", err))
		return
	}
	key, ok := a.consoleKeys.exchangeCode(req.Code)
	if !ok {
		a.log.Warn("console refused: its code was used, is older than a minute, or was never made", telemetry.AuditKey, "refusal", "by", r.UserAgent())
		web.WriteProblem(w, r, a.errConsoleUnauthenticated("this address was used already, or is older than a minute: the console is read-only"))
		return
	}
	a.log.Info("console opened", telemetry.AuditKey, "verb", "by", consoleAuditName(key.User), "until", key.ExpiresAt)
	w.Header().Set("Cache-Control", "no-store")
	writeJSON(w, http.StatusOK, key)
}

// errConsoleUnauthenticated returns the error for a web console that is not signed in. The hint says how to sign in.
func (a *Auth) errConsoleUnauthenticated(reason string) error {
	return status.New(status.Unauthenticated, "console_key", "%s", reason).
		With(status.DetailHint, "in a terminal on this machine: "+a.program+" console")
}

// hasConsoleKey reports whether a request carries a console key, valid or not.
func hasConsoleKey(r *http.Request) bool { return strings.HasPrefix(bearerToken(r), consoleKeyPrefix) }

// consoleAuditName returns the name under which a console appears in the audit log.
func consoleAuditName(user string) string { return "console of " + user }

// Other users can read a browser's command line and history. So the console's URL carries only a short-lived code, which the page
// exchanges for a key.
const (
	consoleCodeTTL = time.Minute
	consoleKeyTTL  = 12 * time.Hour
	// maxConsoleSecrets limits how many sign-in codes are valid at once. The same limit applies separately to keys.
	maxConsoleSecrets = 100
	// maxConsoleUserBytes is the length at which a user's name is cut off.
	maxConsoleUserBytes = 64
	// consoleKeyPrefix begins every bearer token of the web console. With the prefix, an expired console key can get a different error
	// than a wrong token.
	consoleKeyPrefix = "console-"
)

// consoleKeys signs users in to the web console. A user with the node's token requests a single-use code. The browser exchanges that
// code for a key, which authenticates commands. Codes and keys are kept only in memory, so a restart invalidates them.
type consoleKeys struct {
	mu          sync.Mutex
	codes, keys secretStore
}

// secretStore holds secrets by their SHA-256 hash, so that the time of a lookup reveals nothing about a secret.
type secretStore map[[sha256.Size]byte]issuedSecret

// issuedSecret records who owns a sign-in code or key of the web console, and when it expires.
type issuedSecret struct {
	user      string
	expiresAt time.Time
}

func newConsoleKeys() *consoleKeys { return &consoleKeys{codes: secretStore{}, keys: secretStore{}} }

// issue creates and stores a new secret. If the store is full, it evicts the secret that would expire first.
func (s secretStore) issue(prefix, user string, ttl time.Duration) (secret string, expiresAt time.Time) {
	now := time.Now()
	maps.DeleteFunc(s, func(_ [sha256.Size]byte, old issuedSecret) bool { return !old.expiresAt.After(now) })
	if len(s) >= maxConsoleSecrets {
		byExpiry := func(a, b [sha256.Size]byte) int { return s[a].expiresAt.Compare(s[b].expiresAt) }
		delete(s, slices.MinFunc(slices.Collect(maps.Keys(s)), byExpiry))
	}
	secret, expiresAt = prefix+rand.Text(), now.Add(ttl)
	s[sha256.Sum256([]byte(secret))] = issuedSecret{user: user, expiresAt: expiresAt}
	return secret, expiresAt
}

// find returns the owner of a secret. ok is false if the secret is unknown or has expired.
func (s secretStore) find(secret string) (user string, ok bool) {
	found, ok := s[sha256.Sum256([]byte(secret))]
	return found.user, ok && found.expiresAt.After(time.Now())
}

// issueCode returns a new single-use sign-in code for the web console. It serves POST /console/code.
func (k *consoleKeys) issueCode(_ context.Context, r admin.ConsoleSignInCodeRequest) (any, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	code, until := k.codes.issue("", strings.ToValidUTF8(r.User[:min(len(r.User), maxConsoleUserBytes)], ""), consoleCodeTTL)
	return admin.ConsoleSignInCode{Code: code, ExpiresAt: until}, nil
}

// exchangeCode uses up a single-use sign-in code, and returns a new key for the web console. It returns false if the code is not
// valid.
func (k *consoleKeys) exchangeCode(code string) (admin.ConsoleSessionKey, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	user, ok := k.codes.find(code)
	if !ok {
		return admin.ConsoleSessionKey{}, false
	}
	delete(k.codes, sha256.Sum256([]byte(code)))
	key, until := k.keys.issue(consoleKeyPrefix, user, consoleKeyTTL)
	return admin.ConsoleSessionKey{Key: key, User: user, ExpiresAt: until}, true
}

// keyOwner returns the user to whom a key was issued. ok is false if the key is not valid.
func (k *consoleKeys) keyOwner(key string) (user string, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.keys.find(key)
}
