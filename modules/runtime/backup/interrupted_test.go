package backup_test

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/store"
)

// crashAt closes two stores, and returns a request to restore them that fails at the given step, as in a crash.
func crashAt(t *testing.T, step string) (a testStore, request backup.RestoreParams) {
	t.Helper()
	a, b, p := storesWithBackup(t)
	a.close(t)
	b.close(t)
	request = backup.RestoreParams{From: p.To, DataDir: a.Dir(), Replace: true}
	request.BeforeStep(func(now string) error {
		if now == step {
			return errors.New("crash")
		}
		return nil
	})
	_, err := backup.Restore(t.Context(), request)
	require.ErrorContains(t, err, "crash")
	request.BeforeStep(nil)
	return a, request
}

// A file at the module's path does not prove that the copy was swapped in: it may be the old file.
func TestRestoreWithMissingStagedCopy(t *testing.T) {
	t.Parallel()
	a, request := crashAt(t, "move alpha.db")
	staged := filepath.Join(store.RestoreDir(a.Dir()), "alpha.db")
	replacedDir := filepath.Join(t.TempDir(), "alpha.db")
	require.NoError(t, os.Rename(staged, replacedDir))
	_, err := backup.Restore(t.Context(), request)
	require.ErrorContains(t, err, "the copy of module alpha is gone")
	var unfinished *store.UnfinishedRestoreError
	require.ErrorAs(t, newStore(t, "alpha", a.Dir()).Open(t.Context()), &unfinished)
	require.NoError(t, os.Rename(replacedDir, staged))
	r, err := backup.Restore(t.Context(), request)
	require.NoError(t, err)
	require.True(t, r.Finished)
}

func TestRefusalAfterAnInterruptedRestore(t *testing.T) {
	t.Parallel()
	a, first := crashAt(t, "place alpha")
	var text bytes.Buffer
	request := backup.RestoreParams{From: t.TempDir(), DataDir: a.Dir(), Log: slog.New(slog.NewTextHandler(&text, nil))}
	_, err := backup.Restore(t.Context(), request)
	var bad *backup.DamagedError
	require.ErrorAs(t, err, &bad)
	var finished *backup.PriorRestoreFinishedError
	require.ErrorAs(t, err, &finished)
	require.Equal(t, first.From, finished.From)
	require.Equal(t, a.Dir(), finished.Dir)
	require.ErrorContains(t, err, "is now as of the backup "+first.From)
	require.Contains(t, text.String(), `level=WARN msg="finished an interrupted restore first" from=`+first.From)
	openStore(t, "alpha", a.Dir())
}

func TestRestoreWithFailingCleanup(t *testing.T) {
	t.Parallel()
	a, request := crashAt(t, "done")
	letter := filepath.Join(store.RestoreDir(a.Dir()), "letter.txt")
	require.NoError(t, os.WriteFile(letter, nil, 0o600))
	var text bytes.Buffer
	request.Log = slog.New(slog.NewTextHandler(&text, nil))
	_, err := backup.Restore(t.Context(), request)
	require.NoError(t, err, "it is done")
	require.Contains(t, text.String(), "the cleanup or the final sync failed")
	require.FileExists(t, letter)
	openStore(t, "alpha", a.Dir()).close(t)
	_, err = backup.Restore(t.Context(), request)
	require.ErrorContains(t, err, "holds letter.txt, which no restore has put there")
	require.FileExists(t, letter)
}
