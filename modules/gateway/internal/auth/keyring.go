package auth

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"holon/modules/user"
	"holon/transport/formats"
	"holon/transport/status"
	"holon/transport/wake"
)

// askAgain is when the user module is asked again after a failure: at a node's start it is mostly late by milliseconds,
// and until the ring has its keys on disk a crash would leave it without.
const askAgain = 250 * time.Millisecond

// askTimeout bounds one question to the user module.
const askTimeout = 3 * time.Second

// Source is what the keyring asks of the user module.
type Source interface {
	Keys(ctx context.Context, r user.KeysRequest) (user.KeySet, error)
}

// Keyring holds the public keys of holon's own access tokens, which the user module publishes.
type Keyring struct{ ring *ring }

// NewKeyring returns a ring that is empty until Start. path is where the keys are kept between starts.
func NewKeyring(s Source, path string, every time.Duration, log *slog.Logger, now func() time.Time) *Keyring {
	return &Keyring{newRing(habits{
		ask:   func(ctx context.Context) (keyset, error) { return ownKeys(ctx, s) },
		every: every, timeout: askTimeout, eager: true,
		again: wake.Backoff{Min: askAgain, Max: askAgain},
		empty: status.New(status.Unavailable, "no_keys", "tokens cannot be checked: this gateway has no keys yet").
			With(status.DetailRetryAfter, "1").
			With(status.DetailHint, "the keys come from module user, and are saved under the node's name (--name): start this node once while user runs"),
	}, keyFile(path), log, now)}
}

// ownKeys asks for the keys. An empty answer is refused: it would log everybody out.
func ownKeys(ctx context.Context, s Source) (keyset, error) {
	set, err := s.Keys(ctx, user.KeysRequest{})
	if err != nil {
		return keyset{}, err
	}
	keys := make(map[string]*key, len(set.Keys))
	for _, k := range set.Keys {
		if len(k.Public) == ed25519.PublicKeySize {
			keys[k.ID] = ownKey(k.Public)
		}
	}
	if len(keys) == 0 {
		return keyset{}, status.New(status.Unavailable, "", "the user module has no keys")
	}
	return keyset{keys: keys}, nil
}

func ownKey(public ed25519.PublicKey) *key { return &key{public: public, kind: kindEd25519} }

// Start reads the keys of the last run and begins to ask for new ones in the background. A file that cannot be read
// is as good as none.
func (k *Keyring) Start(ctx context.Context) error {
	k.ring.start(ctx)
	return nil
}

// Stop ends the asking, in the middle of a question too.
func (k *Keyring) Stop() { k.ring.stop() }

// Filled reports whether the ring has any keys, without asking.
func (k *Keyring) Filled() bool { return len(k.ring.held()) > 0 }

// keyFile is where holon's own public keys are kept between starts: a JSON object of key id to base64.
type keyFile string

// read returns no keys for a file that does not exist.
func (f keyFile) read() (keyset, error) {
	var kept map[string]ed25519.PublicKey
	if err := load(string(f), &kept); err != nil {
		return keyset{}, err
	}
	keys := make(map[string]*key, len(kept))
	for id, public := range kept {
		if len(public) != ed25519.PublicKeySize {
			return keyset{}, fmt.Errorf("%s: key %q has %d bytes", f, id, len(public))
		}
		keys[id] = ownKey(public)
	}
	return keyset{keys: keys}, nil
}

func (f keyFile) write(s keyset) error {
	kept := make(map[string]ed25519.PublicKey, len(s.keys))
	for id, k := range s.keys {
		kept[id] = k.public.(ed25519.PublicKey)
	}
	return save(string(f), kept)
}

// load reads a JSON file into v, and leaves v as it is when there is no file.
func load(path string, v any) error {
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := json.Unmarshal(raw, v); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// save replaces a file with v as JSON.
func save(path string, v any) error {
	raw, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return formats.Replace(path, raw)
}
