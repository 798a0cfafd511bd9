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
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/console"
	"holon/cmd/internal/node/telemetry"
	"holon/transport/status"
	"holon/transport/web"
)

// ConsoleHandler serves the files of the console.
type ConsoleHandler struct {
	Program string
	// DevDir has the files while somebody works on them, "" for those of the binary.
	DevDir string
	// View is the node's view of the cluster.
	View func() *cluster.View
}

// mount adds the page that shows the cluster to people. What it shows it asks for by itself, as any other client.
func (c *ConsoleHandler) mount(mux *http.ServeMux) {
	files := console.Files()
	if c.DevDir != "" {
		files = os.DirFS(c.DevDir)
	}
	mux.Handle("GET "+admin.ConsolePath, withSecurityHeaders(consoleFiles(files, c.Program)))
	mux.Handle("GET "+admin.ConsolePath+"icon.svg", withSecurityHeaders(http.HandlerFunc(c.serveIcon)))
}

// contentSecurityPolicy has the page load and ask for nothing but what this port has. Text that clients wrote never becomes markup.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types lit-html"

// withSecurityHeaders adds the headers that keep other pages away from the console, and the console away from other hosts.
func withSecurityHeaders(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, value := range map[string]string{
			"Content-Security-Policy": contentSecurityPolicy, "Referrer-Policy": "no-referrer", "X-Content-Type-Options": "nosniff",
			"Cross-Origin-Opener-Policy": "same-origin", "Cross-Origin-Resource-Policy": "same-origin",
			"Cache-Control": "no-cache", // a browser asks each time, and gets 304 while nothing has changed
		} {
			w.Header().Set(name, value)
		}
		h.ServeHTTP(w, r)
	})
}

// consoleContentTypes are the media types of the console's files. Those that the machine has on record may differ.
var consoleContentTypes = map[string]string{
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
		w.Header().Set("Content-Type", consoleContentTypes[path.Ext(name)])
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(text))
	})
}

// serveIcon draws the icon in a colour made from the cluster's id, so that the tabs of several clusters can be told apart.
func (c *ConsoleHandler) serveIcon(w http.ResponseWriter, _ *http.Request) {
	h := fnv.New32a()
	_, _ = h.Write([]byte(c.View().Cluster)) // a hash takes everything
	w.Header().Set("Content-Type", "image/svg+xml")
	fmt.Fprintf(w, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32"><g fill="none" stroke="hsl(%d 60%% 50%%)" stroke-width="4">`+
		`<circle cx="16" cy="16" r="13"/><circle cx="16" cy="16" r="4"/></g></svg>`, h.Sum32()%360)
}

// isConsoleNavigation reports whether somebody follows a link to the console. A link may open the page: it holds nothing, and what it shows
// it asks for by itself.
func isConsoleNavigation(r *http.Request) bool {
	return r.Method == http.MethodGet && r.URL.Path == admin.ConsolePath &&
		r.Header.Get("Sec-Fetch-Mode") == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document"
}

// mountConsoleKeys adds the console's way in. A key makes no code, so that no console lives for ever.
func (a *Auth) mountConsoleKeys(mux *http.ServeMux) {
	code := a.command("console", jsonCommand(a.consoleKeys.issueCode))
	mux.HandleFunc("POST /console/code", func(w http.ResponseWriter, r *http.Request) {
		if hasConsoleKey(r) {
			web.WriteProblem(w, r, a.consoleRefusal("a console cannot open another console"))
			return
		}
		code(w, r)
	})
	mux.HandleFunc("POST /console/key", a.serveConsoleKey)
}

// serveConsoleKey asks for no token: the code is the proof.
func (a *Auth) serveConsoleKey(w http.ResponseWriter, r *http.Request) {
	var req admin.ConsoleKeyRequest
	if err := json.NewDecoder(io.LimitReader(r.Body, maxBodyBytes)).Decode(&req); err != nil {
		web.WriteProblem(w, r, status.New(status.Malformed, "", "the body is not JSON: %v", err))
		return
	}
	key, ok := a.consoleKeys.exchangeCode(req.Code)
	if !ok {
		a.log.Warn("console refused: its code was used, is older than a minute, or was never made", telemetry.AuditKey, "refusal", "by", r.UserAgent())
		web.WriteProblem(w, r, a.consoleRefusal("this address was used already, or is older than a minute: the console is read-only"))
		return
	}
	a.log.Info("console opened", telemetry.AuditKey, "verb", "by", consoleRequester(key.User), "until", key.ExpiresAt)
	w.Header().Set("Cache-Control", "no-store")
	writeJSON(w, http.StatusOK, key)
}

// consoleRefusal refuses a console, and says how to open one that may change something.
func (a *Auth) consoleRefusal(reason string) error {
	return status.New(status.Unauthenticated, "console_key", "%s", reason).
		With(status.DetailHint, "in a terminal on this machine: "+a.program+" console")
}

// hasConsoleKey reports whether a request carries a console key, valid or not.
func hasConsoleKey(r *http.Request) bool { return strings.HasPrefix(bearerToken(r), consoleKeyPrefix) }

func consoleRequester(user string) string { return "console of " + user }

// A browser's command line and history are read by others, so an address only carries a code, and the page keeps the key that it gets
// for it.
const (
	consoleCodeTTL = time.Minute
	consoleKeyTTL  = 12 * time.Hour
	// maxConsoleSecrets bounds the codes, and the keys, that are good at a time.
	maxConsoleSecrets = 100
	// maxConsoleUserBytes is how much is kept of a user's name, in bytes.
	maxConsoleUserBytes = 64
	// consoleKeyPrefix tells a console whose key has ended from a command with a wrong token.
	consoleKeyPrefix = "console-"
)

// consoleKeys is how a console may do what a command may: whoever can read the node's token makes a code, and the page changes it for a
// key. All of it is in memory, and ends with the process.
type consoleKeys struct {
	mu          sync.Mutex
	codes, keys secretStore
}

// secretStore are kept by their hash, so that looking one up takes the same time however much of it was guessed.
type secretStore map[[sha256.Size]byte]issuedSecret

// issuedSecret is good for somebody until then.
type issuedSecret struct {
	user      string
	expiresAt time.Time
}

func newConsoleKeys() *consoleKeys { return &consoleKeys{codes: secretStore{}, keys: secretStore{}} }

// issue makes a secret. The one that would end first gives way when there are too many.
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

func (s secretStore) find(secret string) (user string, ok bool) {
	found, ok := s[sha256.Sum256([]byte(secret))]
	return found.user, ok && found.expiresAt.After(time.Now())
}

// issueCode makes a code for a user.
func (k *consoleKeys) issueCode(_ context.Context, r admin.ConsoleCodeRequest) (any, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	code, until := k.codes.issue("", strings.ToValidUTF8(r.User[:min(len(r.User), maxConsoleUserBytes)], ""), consoleCodeTTL)
	return admin.ConsoleCode{Code: code, ExpiresAt: until}, nil
}

// exchangeCode changes a code for a key. The code is then used up.
func (k *consoleKeys) exchangeCode(code string) (admin.ConsoleKey, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	user, ok := k.codes.find(code)
	if !ok {
		return admin.ConsoleKey{}, false
	}
	delete(k.codes, sha256.Sum256([]byte(code)))
	key, until := k.keys.issue(consoleKeyPrefix, user, consoleKeyTTL)
	return admin.ConsoleKey{Key: key, User: user, ExpiresAt: until}, true
}

// keyOwner returns whose console has a key.
func (k *consoleKeys) keyOwner(key string) (user string, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.keys.find(key)
}
