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
	"holon/transport/runtime/formats"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// userRetryDelay is the delay after a failed fetch of the user module's public keys. It is short, because at startup that module is
// usually ready within milliseconds. The keys should also be saved early, so that the gateway has them after a crash.
const userRetryDelay = 250 * time.Millisecond

// userCallTimeout limits one call to the user module.
const userCallTimeout = 3 * time.Second

// KeySource is the part of the user module that a Keyring calls.
type KeySource interface {
	Keys(ctx context.Context, r user.KeysRequest) (user.KeySet, error)
}

// Keyring holds the public keys of holon's own access tokens, which the user module publishes.
type Keyring struct{ *keyCache }

// NewKeyring returns a Keyring that is empty until Start is called. It saves its keys in the file at path.
func NewKeyring(s KeySource, path string, refreshInterval time.Duration, log *slog.Logger, now func() time.Time) *Keyring {
	return &Keyring{newKeyCache(fetchPolicy{
		fetch:    func(ctx context.Context) (keySet, error) { return fetchUserKeys(ctx, s) },
		interval: refreshInterval, timeout: userCallTimeout, alwaysFetchWhenEmpty: true,
		backoff: wake.Backoff{Min: userRetryDelay, Max: userRetryDelay},
		errNoKeys: status.New(status.Unavailable, "no_keys", "tokens cannot be checked: this gateway has no keys yet").
			With(status.DetailRetryAfter, "1").
			With(status.DetailHint, "the keys come from module user, and are saved under the node's name (--name): start this node once while user runs"),
	}, userKeyFile(path), log, now)}
}

// fetchUserKeys gets the keys from the user module. An empty reply is an error, because using it would sign out all users.
func fetchUserKeys(ctx context.Context, s KeySource) (keySet, error) {
	set, err := s.Keys(ctx, user.KeysRequest{})
	if err != nil {
		return keySet{}, err
	}
	keys := make(map[string]*publicKey, len(set.Keys))
	for _, k := range set.Keys {
		if len(k.Public) == ed25519.PublicKeySize {
			keys[k.ID] = newEd25519Key(k.Public)
		}
	}
	if len(keys) == 0 {
		return keySet{}, status.New(status.Unavailable, "", "the user module has no keys")
	}
	return keySet{keys: keys}, nil
}

func newEd25519Key(public ed25519.PublicKey) *publicKey {
	return &publicKey{public: public, kind: kindEd25519}
}

// HasKeys reports whether the keyring has any keys. It does not call the user module.
func (k *Keyring) HasKeys() bool { return len(k.currentKeys()) > 0 }

// userKeyFile is the path of the file that saves the user module's public keys between starts. The file is a JSON object that maps key
// IDs to base64.
type userKeyFile string

// read loads the user module's saved public keys. It returns an empty set if the file does not exist.
func (f userKeyFile) read() (keySet, error) {
	var saved map[string]ed25519.PublicKey
	if err := readJSONFile(string(f), &saved); err != nil {
		return keySet{}, err
	}
	keys := make(map[string]*publicKey, len(saved))
	for id, public := range saved {
		if len(public) != ed25519.PublicKeySize {
			return keySet{}, fmt.Errorf("%s: key %q has %d bytes", f, id, len(public))
		}
		keys[id] = newEd25519Key(public)
	}
	return keySet{keys: keys}, nil
}

func (f userKeyFile) write(s keySet) error {
	saved := make(map[string]ed25519.PublicKey, len(s.keys))
	for id, k := range s.keys {
		saved[id] = k.public.(ed25519.PublicKey)
	}
	return writeJSONFile(string(f), saved)
}

// readJSONFile decodes a JSON file into v. If the file does not exist, v stays unchanged.
func readJSONFile(path string, v any) error {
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

// writeJSONFile atomically replaces a file with v as JSON.
func writeJSONFile(path string, v any) error {
	raw, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return formats.Replace(path, raw)
}
