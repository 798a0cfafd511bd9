package adminapi

import (
	"bytes"
	"crypto/subtle"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/node/telemetry"
	"holon/transport/runtime/http/adapter"
	"holon/transport/status"
	"holon/transport/web"
)

// Auth authenticates operators' commands and writes them to the audit log. A command needs a bearer token: either the token in the
// node's folder, or a key issued to the web console.
type Auth struct {
	nodeDir *datadir.NodeDir
	// program is the program's name, and dataDir is the node's data dir. Error responses use them to suggest a command.
	program, dataDir string
	log              *slog.Logger

	consoleKeys *consoleKeys
}

// NewAuth returns an Auth that has not issued any console key yet.
func NewAuth(nodeDir *datadir.NodeDir, program, dataDir string, log *slog.Logger) *Auth {
	return &Auth{nodeDir: nodeDir, program: program, dataDir: dataDir, log: log, consoleKeys: newConsoleKeys()}
}

// commandHandler returns the handler for a route that needs authentication. If the command succeeds, its name, body and requester go
// to the audit log. So the body must not hold a secret.
func (a *Auth) commandHandler(name string, do commandFunc) http.HandlerFunc {
	return a.redactedCommandHandler(truncateForLog, name, do)
}

// redactedCommandHandler returns the handler for an authenticated route whose body may hold secrets. redact returns the text that the audit
// log gets in place of the body.
func (a *Auth) redactedCommandHandler(redact func(body []byte) string, name string, do commandFunc) http.HandlerFunc {
	return jsonHandler(func(r *http.Request) (any, error) {
		requester, ok := a.authenticate(r)
		if !ok {
			return nil, a.refuseCommand(r, name, requester)
		}
		body, err := readCommandBody(r)
		if err != nil {
			return nil, err
		}
		if !utf8.Valid(body) {
			return nil, status.New(status.Malformed, "not_utf8", "the body is not valid UTF-8") // decoding would silently replace the invalid bytes
		}
		reply, err := do(r.Context(), body)
		if err == nil {
			a.log.Info("operator's command done", telemetry.AuditKey, "verb", "verb", name, "order", redact(body), "by", requester)
		}
		return reply, err
	})
}

// maxLoggedBytes limits how much of a command's body goes to the audit log.
const maxLoggedBytes = 512

func truncateForLog(body []byte) string {
	body = bytes.TrimSpace(body)
	return string(body[:min(len(body), maxLoggedBytes)])
}

// authenticate reports whether a request carries the node's token or a valid console key. It also returns the requester's name for the
// audit log. The client chooses that name, and it is not verified.
func (a *Auth) authenticate(r *http.Request) (requester string, ok bool) {
	token := bearerToken(r)
	if subtle.ConstantTimeCompare([]byte(token), []byte(a.nodeDir.Token)) == 1 {
		return r.UserAgent(), true
	}
	if user, ok := a.consoleKeys.keyOwner(token); ok {
		return consoleAuditName(user), true
	}
	return r.UserAgent(), false
}

// refuseCommand rejects a command that came without a valid token, and writes that to the audit log.
func (a *Auth) refuseCommand(r *http.Request, name, requester string) error {
	a.log.Warn("operator's command refused: wrong token", telemetry.AuditKey, "refusal", "verb", name, "by", requester)
	switch {
	case hasConsoleKey(r):
		return a.errConsoleUnauthenticated("this console is read-only now: its key has expired after 12 hours, or the node has started again")
	case r.Header.Get("Sec-Fetch-Site") != "": // a browser that has no key
		return a.errConsoleUnauthenticated("this console is read-only")
	default:
		return status.New(status.Unauthenticated, "", "commands that change something need the token in the node's folder").
			With(status.DetailHint, "run the command on the node's machine with --data-dir "+absolutePath(a.dataDir)+", as a user who may read that folder")
	}
}

// reasonToHidePayloads returns the reason why the requester may not see event payloads and the values of flows. It returns ""
// if the request is authenticated.
func (a *Auth) reasonToHidePayloads(r *http.Request) string {
	if _, ok := a.authenticate(r); ok {
		return ""
	}
	return "payloads are shown only to users who can read the token in " + absolutePath(a.nodeDir.Path)
}

func bearerToken(r *http.Request) string {
	token, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	return token
}

// absolutePath returns the absolute form of dir, or dir itself if that fails.
func absolutePath(dir string) string {
	if abs, err := filepath.Abs(dir); err == nil {
		return abs
	}
	return dir
}

// rejectNonLocalRequests protects the admin port from remote clients that reach it through a local browser or gateway. It rejects:
//   - a Host header that is not a loopback name, which is the sign of DNS rebinding;
//   - a request that the browser marks as coming from another site;
//   - a request that a gateway has proxied, because a service could register the address of an admin port as its own.
func rejectNonLocalRequests(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		site := r.Header.Get("Sec-Fetch-Site")
		switch {
		case !isLoopbackHost(r.Host):
			web.WriteProblem(w, r, status.New(status.PermissionDenied, "foreign_host",
				"the admin port answers only to a loopback address, not to %.64q", r.Host).
				With(status.DetailHint, "from another machine: ssh -L 7948:127.0.0.1:7948 HOST, then http://127.0.0.1:7948"+admin.ConsolePath))
		case site != "" && site != "none" && site != "same-origin" && !isConsoleNavigation(r):
			web.WriteProblem(w, r, status.New(status.PermissionDenied, "foreign_site", "the admin port refuses requests from web pages"))
		case strings.Contains(strings.Join(r.Header["Via"], ","), adapter.ViaMarker):
			web.WriteProblem(w, r, status.New(status.PermissionDenied, "by_gateway", "the admin port refuses requests that come through a gateway"))
		default:
			h.ServeHTTP(w, r)
		}
	})
}

func isLoopbackHost(hostport string) bool {
	host, _, err := net.SplitHostPort(hostport)
	if err != nil {
		host = strings.TrimSuffix(strings.TrimPrefix(hostport, "["), "]")
	}
	if strings.EqualFold(host, "localhost") {
		return true
	}
	a, err := netip.ParseAddr(host)
	return err == nil && a.IsLoopback()
}
