package adminapi

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"maps"
	"strings"
	"sync"
	"time"

	"holon/cmd/internal/admin"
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
	return admin.ConsoleCode{Code: code, ExpiresAt: until}, nil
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
	return admin.ConsoleKey{Key: key, User: user, ExpiresAt: until}, true
}

// holder returns whose console has a key.
func (k *consoleKeys) holder(key string) (user string, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.keys.find(key)
}
