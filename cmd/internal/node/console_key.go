package node

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/telemetry"
	"holon/transport/status"
	"holon/transport/web"
)

// A browser's command line and history are read by others, so an address only carries a code, and the page keeps the key that it gets
// for it.
const (
	consoleCodeLife = time.Minute
	consoleKeyLife  = 12 * time.Hour
	// maxPasses bounds the codes, and the keys, that are good at a time.
	maxPasses = 100
	// maxConsoleUser is how much is kept of a user's name, in bytes.
	maxConsoleUser = 64
	// consoleKeyPrefix tells a console whose key has ended from a command with a wrong token.
	consoleKeyPrefix = "console-"
)

// consoleKeys is how a console may do what a command may: whoever can read the node's token makes a code, and the page changes it for a
// key. All of it is in memory, and ends with the process.
type consoleKeys struct {
	mu          sync.Mutex
	codes, keys passes
}

// passes are kept by their hash, so that looking one up takes the same time however much of it was guessed.
type passes map[[sha256.Size]byte]pass

// pass is good for somebody until then.
type pass struct {
	user  string
	until time.Time
}

func newConsoleKeys() *consoleKeys { return &consoleKeys{codes: passes{}, keys: passes{}} }

// issue makes a secret. The one that would end first gives way when there are too many.
func (p passes) issue(prefix, user string, life time.Duration) (secret string, until time.Time) {
	now := time.Now()
	maps.DeleteFunc(p, func(_ [sha256.Size]byte, old pass) bool { return !old.until.After(now) })
	if len(p) >= maxPasses {
		var first [sha256.Size]byte
		for hash, old := range p {
			if p[first].until.IsZero() || old.until.Before(p[first].until) {
				first = hash
			}
		}
		delete(p, first)
	}
	secret, until = prefix+rand.Text(), now.Add(life)
	p[sha256.Sum256([]byte(secret))] = pass{user: user, until: until}
	return secret, until
}

func (p passes) find(secret string) (user string, ok bool) {
	found, ok := p[sha256.Sum256([]byte(secret))]
	return found.user, ok && found.until.After(time.Now())
}

// code makes a code for a user.
func (k *consoleKeys) code(_ context.Context, r admin.ConsoleCodeRequest) (any, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	code, until := k.codes.issue("", strings.ToValidUTF8(r.User[:min(len(r.User), maxConsoleUser)], ""), consoleCodeLife)
	return admin.ConsoleCode{Code: code, Until: until}, nil
}

// key changes a code for a key. The code is then used up.
func (k *consoleKeys) key(code string) (admin.ConsoleKey, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	user, ok := k.codes.find(code)
	if !ok {
		return admin.ConsoleKey{}, false
	}
	delete(k.codes, sha256.Sum256([]byte(code)))
	key, until := k.keys.issue(consoleKeyPrefix, user, consoleKeyLife)
	return admin.ConsoleKey{Key: key, User: user, Until: until}, true
}

// holder returns whose console has a key.
func (k *consoleKeys) holder(key string) (user string, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.keys.find(key)
}

// mountConsoleKeys adds the console's way in. A key makes no code, so that no console lives for ever.
func (n *node) mountConsoleKeys(mux *http.ServeMux) {
	code := n.verb("console", ordered(n.consoles.code))
	mux.HandleFunc("POST /console/code", func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(bearer(r), consoleKeyPrefix) {
			web.WriteProblem(w, r, n.consoleEnded("a console cannot let in another one"))
			return
		}
		code(w, r)
	})
	mux.HandleFunc("POST /console/key", n.giveKey)
}

// giveKey asks for no token: the code is the proof.
func (n *node) giveKey(w http.ResponseWriter, r *http.Request) {
	var ask admin.ConsoleKeyRequest
	if err := json.NewDecoder(io.LimitReader(r.Body, maxOrder)).Decode(&ask); err != nil {
		web.WriteProblem(w, r, status.New(status.Malformed, "", "the body is not JSON: %v", err))
		return
	}
	key, ok := n.consoles.key(ask.Code)
	if !ok {
		n.in.Log.Warn("console refused: its code was used, is older than a minute, or was never made", telemetry.AuditKey, "refusal", "by", r.UserAgent())
		web.WriteProblem(w, r, n.consoleEnded("this address was used already, or is older than a minute: the console shows everything and changes nothing"))
		return
	}
	n.in.Log.Info("console opened", telemetry.AuditKey, "verb", "by", consoleOf(key.User), "until", key.Until)
	w.Header().Set("Cache-Control", "no-store")
	writeJSON(w, http.StatusOK, key)
}

// consoleEnded refuses a console, and says how to open one that may change something.
func (n *node) consoleEnded(why string) error {
	return status.New(status.Unauthenticated, "console_key", "%s", why).
		With(status.DetailHint, "in a terminal on this machine: "+n.in.Settings.Program.Name+" console")
}

func consoleOf(user string) string { return "console of " + user }

func bearer(r *http.Request) string {
	token, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	return token
}

// trusted reports whether a request comes from somebody who can read the node's token, or from a console that they opened, and who
// that is as they say themselves.
func (n *node) trusted(r *http.Request) (by string, ok bool) {
	token := bearer(r)
	if subtle.ConstantTimeCompare([]byte(token), []byte(n.in.Folder.Token)) == 1 {
		return r.UserAgent(), true
	}
	if user, ok := n.consoles.holder(token); ok {
		return consoleOf(user), true
	}
	return r.UserAgent(), false
}

// untrusted is the refusal of a command, for who sent it.
func (n *node) untrusted(r *http.Request) error {
	switch {
	case strings.HasPrefix(bearer(r), consoleKeyPrefix):
		return n.consoleEnded("this console may no longer change anything: its 12 hours are over, or the node has started again")
	case r.Header.Get("Sec-Fetch-Site") != "": // a browser, which has no token to send
		return n.consoleEnded("this console may only look")
	default:
		return status.New(status.Unauthenticated, "", "commands that change something need the token in the node's folder").
			With(status.DetailHint, "type it on the node's machine with --data-dir "+absolute(n.in.Node.DataDir)+", as a user who may read that folder")
	}
}
