package auth_test

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/auth"
)

var discard = slog.New(slog.DiscardHandler)

// savedKeyIDs are the ids of the keys in a file.
func savedKeyIDs(t *testing.T, path string) (ids []string) {
	t.Helper()
	raw, err := os.ReadFile(path)
	require.NoError(t, err)
	var keys map[string][]byte
	require.NoError(t, json.Unmarshal(raw, &keys))
	for id := range keys {
		ids = append(ids, id)
	}
	return ids
}

func TestKeysAreKeptBetweenStarts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, path := newKeyring(t, newKeySource(returnKeys(userKey)), time.Now)
		require.NoError(t, k.Start(t.Context()))
		synctest.Wait()
		k.Stop()
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode())
		require.Equal(t, []string{userKey.id}, savedKeyIDs(t, path))

		s := newKeySource(returnUnavailable)
		again := started(t, auth.NewKeyring(s, path, keyRefreshInterval, discard, time.Now))
		got, err := again.Key(t.Context(), userKey.id)
		require.NoError(t, err, "before anybody answered")
		require.Equal(t, userKey.public(), got)
	})
}

// An unreadable file counts as missing: the keyring logs it, fetches the keys and writes a new file.
func TestDamagedKeyFile(t *testing.T) {
	t.Parallel()
	for what, content := range map[string]string{
		"empty": "", "cut off": `{"key-1":"AAA`, "a list": "[]", "no base64": `{"key-1":"?"}`, "short key": `{"key-1":"AAAA"}`,
		"no key": `{"key-1":null}`, "one good and one bad": `{"a":"` + "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=" + `","b":""}`,
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				path := filepath.Join(t.TempDir(), "keys.json")
				require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
				var log bytes.Buffer
				k := auth.NewKeyring(newKeySource(returnKeys(userKey)), path, keyRefreshInterval, slog.New(slog.NewTextHandler(&log, nil)), time.Now)
				require.NoError(t, k.Start(t.Context()))
				synctest.Wait()
				k.Stop()
				require.Contains(t, log.String(), "level=WARN")
				require.True(t, k.HasKey(userKey.id))
				require.False(t, k.HasKey("a"), "nothing is taken from it")
				require.Equal(t, []string{userKey.id}, savedKeyIDs(t, path))
			})
		})
	}
}

func TestKeyFileIsWrittenOnlyOnChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		next := newPair("key-2")
		s := newKeySource(returnKeys(userKey, next))
		k, path := newKeyring(t, s, time.Now)
		started(t, k)
		synctest.Wait()
		first, err := os.Stat(path)
		require.NoError(t, err)

		s.respondWith(returnKeys(next, userKey))
		advanceTime(10 * keyRefreshInterval)
		same, err := os.Stat(path)
		require.NoError(t, err)
		require.True(t, os.SameFile(first, same), "the same keys in another order are no change")

		s.respondWith(returnKeys(next))
		advanceTime(keyRefreshInterval + time.Second)
		changed, err := os.Stat(path)
		require.NoError(t, err)
		require.False(t, os.SameFile(first, changed), "replaced in one step, not written over")
		require.Equal(t, []string{next.id}, savedKeyIDs(t, path))
		entries, err := os.ReadDir(filepath.Dir(path))
		require.NoError(t, err)
		require.Len(t, entries, 1, "nothing else is left lying about")
	})
}

// Keys that cannot be saved are still used, and are saved as soon as that works.
func TestKeyFileThatCannotBeWritten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "later")
		path := filepath.Join(dir, "keys.json")
		var log bytes.Buffer
		s := newKeySource(returnKeys(userKey))
		k := auth.NewKeyring(s, path, keyRefreshInterval, slog.New(slog.NewTextHandler(&log, nil)), time.Now)
		require.NoError(t, k.Start(t.Context()))
		synctest.Wait()
		require.True(t, k.HasKey(userKey.id))
		require.NoError(t, os.Mkdir(dir, 0o700))
		advanceTime(keyRefreshInterval + time.Second)
		k.Stop()
		require.Contains(t, log.String(), "could not save the keys")
		require.Equal(t, []string{userKey.id}, savedKeyIDs(t, path))
	})
}
