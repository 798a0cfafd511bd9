package adminapi

import (
	"crypto/subtle"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"strings"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/node/telemetry"
	"holon/transport/status"
	"holon/transport/web"
)

// Auth decides who may change something: a request needs the token in the node's folder, or the key of a console.
type Auth struct {
	folder *datadir.NodeDir
	// program and dataDir are for the hints in refusals.
	program, dataDir string
	log              *slog.Logger

	// consoles are the browsers that may do what a command may.
	consoles *consoleKeys
}

// NewAuth returns an Auth that knows no console yet.
func NewAuth(f *datadir.NodeDir, program, dataDir string, log *slog.Logger) *Auth {
	return &Auth{folder: f, program: program, dataDir: dataDir, log: log, consoles: newConsoleKeys()}
}

func bearer(r *http.Request) string {
	token, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	return token
}

// trusted reports whether a request comes from somebody who can read the node's token, or from a console that they opened, and who
// that is as they say themselves.
func (a *Auth) trusted(r *http.Request) (by string, ok bool) {
	token := bearer(r)
	if subtle.ConstantTimeCompare([]byte(token), []byte(a.folder.Token)) == 1 {
		return r.UserAgent(), true
	}
	if user, ok := a.consoles.holder(token); ok {
		return consoleOf(user), true
	}
	return r.UserAgent(), false
}

// untrusted is the refusal of a command, for who sent it.
func (a *Auth) untrusted(r *http.Request) error {
	switch {
	case strings.HasPrefix(bearer(r), consoleKeyPrefix):
		return a.consoleEnded("this console may no longer change anything: its 12 hours are over, or the node has started again")
	case r.Header.Get("Sec-Fetch-Site") != "": // a browser, which has no token to send
		return a.consoleEnded("this console may only look")
	default:
		return status.New(status.Unauthenticated, "", "commands that change something need the token in the node's folder").
			With(status.DetailHint, "type it on the node's machine with --data-dir "+absolute(a.dataDir)+", as a user who may read that folder")
	}
}

// mountConsoleKeys adds the console's way in. A key makes no code, so that no console lives for ever.
func (a *Auth) mountConsoleKeys(mux *http.ServeMux) {
	code := a.verb("console", ordered(a.consoles.code))
	mux.HandleFunc("POST /console/code", func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(bearer(r), consoleKeyPrefix) {
			web.WriteProblem(w, r, a.consoleEnded("a console cannot let in another one"))
			return
		}
		code(w, r)
	})
	mux.HandleFunc("POST /console/key", a.giveKey)
}

// giveKey asks for no token: the code is the proof.
func (a *Auth) giveKey(w http.ResponseWriter, r *http.Request) {
	var ask admin.ConsoleKeyRequest
	if err := json.NewDecoder(io.LimitReader(r.Body, maxOrder)).Decode(&ask); err != nil {
		web.WriteProblem(w, r, status.New(status.Malformed, "", "the body is not JSON: %v", err))
		return
	}
	key, ok := a.consoles.key(ask.Code)
	if !ok {
		a.log.Warn("console refused: its code was used, is older than a minute, or was never made", telemetry.AuditKey, "refusal", "by", r.UserAgent())
		web.WriteProblem(w, r, a.consoleEnded("this address was used already, or is older than a minute: the console shows everything and changes nothing"))
		return
	}
	a.log.Info("console opened", telemetry.AuditKey, "verb", "by", consoleOf(key.User), "until", key.ExpiresAt)
	w.Header().Set("Cache-Control", "no-store")
	writeJSON(w, http.StatusOK, key)
}

// consoleEnded refuses a console, and says how to open one that may change something.
func (a *Auth) consoleEnded(why string) error {
	return status.New(status.Unauthenticated, "console_key", "%s", why).
		With(status.DetailHint, "in a terminal on this machine: "+a.program+" console")
}

func consoleOf(user string) string { return "console of " + user }
