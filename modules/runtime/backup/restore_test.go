package backup_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

func sha256Hex(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

func rearm(ctx context.Context, _ string, tx sqlconn.DBTX) (map[string]int64, error) {
	return eventlog.PrepareRestoredLog(ctx, tx, time.Now())
}

func TestRestoreElsewhere(t *testing.T) {
	t.Parallel()
	a, b, p := storesWithBackup(t)
	wantA, wantB := a.bodies(t), b.bodies(t)
	require.NoError(t, a.insert(t.Context(), 1000, "later"))

	dir := filepath.Join(t.TempDir(), "elsewhere")
	r, err := backup.Restore(t.Context(), backup.RestoreParams{From: p.To, DataDir: dir, Prepare: rearm})
	require.NoError(t, err)
	require.Empty(t, r.Replaced)
	require.Len(t, r.Stores, 2)
	require.Equal(t, []string{".restore.lock", "alpha.db", "alpha.lock", "alpha.store", "beta.db", "beta.lock", "beta.store"}, dirEntries(t, dir))

	a2, b2 := openStore(t, "alpha", dir), openStore(t, "beta", dir)
	require.Equal(t, wantA, a2.bodies(t))
	require.Equal(t, wantB, b2.bodies(t))
	require.Equal(t, a2.StoreID(), r.Stores[0].StoreID)
	require.NotEqual(t, a.StoreID(), a2.StoreID(), "the original may still be somewhere")
	require.Zero(t, a2.Tenure())
	require.True(t, a2.Placed())
	require.NoError(t, a2.insert(t.Context(), 1000, "it goes on"))
	_, err = backup.Verify(t.Context(), p.To)
	require.NoError(t, err, "the backup is as it was")
}

func TestRestoreCallsPrepare(t *testing.T) {
	t.Parallel()
	a := openStore(t, "alpha", t.TempDir())
	told := a.publish(t, 4)
	later := time.Now().Add(time.Hour)
	require.NoError(t, a.Ports().Log.SaveOutcomes(t.Context(), []model.Outcome{
		{ID: told[0].ID, State: model.Retrying, Attempts: 3, Due: later, Reason: "no"},
		{ID: told[1].ID, State: model.Parked, Attempts: 5, Reason: "never"},
		{ID: told[2].ID, State: model.Delivered},
	}))
	old := "01900000-0000-7000-8000-000000000000"
	require.NoError(t, a.exec(t.Context(), `INSERT INTO inbox (event, subscriber, replay, handled_at) VALUES (?, 's', '', 1)`, old))
	p := params(t, a)
	m, err := backup.Take(t.Context(), p)
	require.NoError(t, err)
	require.Equal(t, map[string]int64{"events": 4, "open": 2, "parked": 1, "receipts": 1, "oldest_open_us": eventTime.UnixMicro()}, m.Stores[0].Summary)

	dir := t.TempDir()
	r, err := backup.Restore(t.Context(), backup.RestoreParams{From: p.To, DataDir: dir, Prepare: rearm})
	require.NoError(t, err)
	require.Equal(t, map[string]int64{"open": 2, "retrying": 1, "parked": 1, "receipts": 1}, r.Stores[0].Prepared)
	b := openStore(t, "alpha", dir)
	open, err := b.Ports().Log.Open(t.Context(), 0, 10)
	require.NoError(t, err)
	require.Len(t, open, 2)
	require.Zero(t, open[0].Attempts)
	require.Zero(t, open[0].Due)
	require.Equal(t, 1, b.queryInt(t, `SELECT count(*) FROM deliveries WHERE parked = 1 AND attempts = 5 AND reason = 'never'`))
	n, err := b.Ports().Inbox.ForgetReceipts(t.Context(), time.Now().Add(-time.Minute), 10)
	require.NoError(t, err)
	require.Zero(t, n, "what had been handled may come again from now on")
}

func TestRestoreReplaces(t *testing.T) {
	t.Parallel()
	a, b, p := storesWithBackup(t)
	want := a.bodies(t)
	require.NoError(t, a.insert(t.Context(), 1000, "later"))
	request := backup.RestoreParams{From: p.To, DataDir: a.Dir()}
	_, err := backup.Restore(t.Context(), request)
	var locked *disk.LockedError
	require.ErrorAs(t, err, &locked, "the node runs")
	a.close(t)
	b.close(t)
	before, err := os.ReadFile(filepath.Join(a.Dir(), "alpha.db"))
	require.NoError(t, err)
	// A crash leaves such a journal, which must not be applied to the restored file.
	require.NoError(t, os.WriteFile(filepath.Join(a.Dir(), "alpha.db-wal"), []byte("journal"), 0o600))

	_, err = backup.Restore(t.Context(), request)
	var exists *backup.ExistsError
	require.ErrorAs(t, err, &exists)
	require.ErrorContains(t, err, "alpha.db (")
	require.ErrorContains(t, err, "alpha.db-wal (7 bytes)")

	request.Replace, request.Only = true, []string{"alpha"}
	r, err := backup.Restore(t.Context(), request)
	require.NoError(t, err)
	require.Equal(t, []string{"alpha.db", "alpha.db-wal", "alpha.store"}, dirEntries(t, r.Replaced))
	kept, err := os.ReadFile(filepath.Join(r.Replaced, "alpha.db"))
	require.NoError(t, err)
	require.Equal(t, before, kept)
	require.Equal(t, want, openStore(t, "alpha", a.Dir()).bodies(t))

	request.Only = []string{"gamma"}
	_, err = backup.Restore(t.Context(), request)
	require.ErrorContains(t, err, `no module "gamma", but alpha, beta`)
}

func TestRestoreOfABadBackupChangesNothing(t *testing.T) {
	t.Parallel()
	a, b, p := storesWithBackup(t)
	a.close(t)
	b.close(t)
	want, err := os.ReadFile(filepath.Join(a.Dir(), "alpha.db"))
	require.NoError(t, err)
	corruptFile(t, filepath.Join(p.To, "beta.db"))
	_, err = backup.Restore(t.Context(), backup.RestoreParams{From: p.To, DataDir: a.Dir(), Replace: true})
	var bad *backup.DamagedError
	require.ErrorAs(t, err, &bad)
	require.Equal(t, []string{".restore.lock", "alpha.db", "alpha.lock", "alpha.store", "beta.db", "beta.lock", "beta.store", "tmp"}, dirEntries(t, a.Dir()))
	has, err := os.ReadFile(filepath.Join(a.Dir(), "alpha.db"))
	require.NoError(t, err)
	require.Equal(t, want, has)
}

func TestRestoreThatEndsWhileStaging(t *testing.T) {
	t.Parallel()
	a, b, p := storesWithBackup(t)
	a.close(t)
	b.close(t)
	ctx, cancel := context.WithCancel(t.Context())
	request := backup.RestoreParams{
		From: p.To, DataDir: a.Dir(), Replace: true,
		Prepare: func(context.Context, string, sqlconn.DBTX) (map[string]int64, error) { cancel(); return nil, nil },
	}
	_, err := backup.Restore(ctx, request)
	require.ErrorIs(t, err, context.Canceled)
	require.NoDirExists(t, store.RestoreDir(a.Dir()))

	// A restore that is killed while staging leaves this behind, which does no harm.
	require.NoError(t, os.Mkdir(store.RestoreDir(a.Dir()), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(store.RestoreDir(a.Dir()), "alpha.db"), []byte("torn"), 0o600))
	openStore(t, "alpha", a.Dir()).close(t)
	request.Prepare = nil
	_, err = backup.Restore(t.Context(), request)
	require.NoError(t, err)
}

// At whichever step the swap is interrupted, no module opens, and a second restore finishes the swap.
func TestInterruptedRestoreIsFinished(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	steps := []string{
		"move alpha.db", "move alpha.db-wal", "move alpha.store", "place alpha", "remember alpha",
		"move beta.db", "move beta.store", "place beta", "remember beta", "done",
	}
	var seen []string
	for _, last := range steps {
		t.Run(last, func(t *testing.T) {
			a, b, p := storesWithBackup(t)
			want := a.bodies(t)
			require.NoError(t, a.insert(t.Context(), 1000, "later"))
			a.close(t)
			b.close(t)
			require.NoError(t, os.WriteFile(filepath.Join(a.Dir(), "alpha.db-wal"), []byte("journal"), 0o600))
			crash := errors.New("crash")
			request := backup.RestoreParams{From: p.To, DataDir: a.Dir(), Replace: true, Prepare: rearm}
			request.BeforeStep(func(step string) error {
				if step == last {
					seen = append(seen, step)
					return crash
				}
				return nil
			})
			_, err := backup.Restore(t.Context(), request)
			require.ErrorIs(t, err, crash)
			for _, module := range []string{"alpha", "beta"} {
				err := newStore(t, module, a.Dir()).Open(t.Context())
				var unfinished *store.UnfinishedRestoreError
				require.ErrorAs(t, err, &unfinished)
				require.Equal(t, p.To, unfinished.From)
				require.ErrorContains(t, err, "interrupted")
			}

			request.BeforeStep(nil)
			request.Replace = false
			if last == "done" {
				require.NoError(t, os.RemoveAll(p.To), "the copies are there")
			}
			r, err := backup.Restore(t.Context(), request)
			require.NoError(t, err)
			require.True(t, r.Finished)
			require.NotEmpty(t, r.Stores[0].Prepared)
			require.Equal(t, []string{"alpha.db", "alpha.db-wal", "alpha.store", "beta.db", "beta.store"}, dirEntries(t, r.Replaced))
			requireNewStoreIDs(t, r, a, b)
			require.NoDirExists(t, store.RestoreDir(a.Dir()))
			require.Equal(t, want, openStore(t, "alpha", a.Dir()).bodies(t))
			openStore(t, "beta", a.Dir())
		})
	}
	require.Equal(t, steps, seen)
}

func TestRestoreOfAnotherBackupAfterAnInterruptedOne(t *testing.T) {
	t.Parallel()
	a, b, first := storesWithBackup(t)
	require.NoError(t, a.insert(t.Context(), 1000, "later"))
	second := params(t, a)
	_, err := backup.Take(t.Context(), second)
	require.NoError(t, err)
	want := a.bodies(t)
	a.close(t)
	b.close(t)
	request := backup.RestoreParams{From: first.To, DataDir: a.Dir(), Replace: true}
	request.BeforeStep(func(step string) error {
		if step == "place alpha" {
			return errors.New("crash")
		}
		return nil
	})
	_, err = backup.Restore(t.Context(), request)
	require.Error(t, err)
	r, err := backup.Restore(t.Context(), backup.RestoreParams{From: second.To, DataDir: a.Dir(), Replace: true})
	require.NoError(t, err)
	require.False(t, r.Finished)
	require.Equal(t, want, openStore(t, "alpha", a.Dir()).bodies(t))
	kept := slices.DeleteFunc(dirEntries(t, a.Dir()), func(name string) bool { return !strings.HasPrefix(name, "replaced-") })
	require.Len(t, kept, 2, "what was there and what the first restore put there")
}

func TestInterruptedRestoreOfOneModule(t *testing.T) {
	t.Parallel()
	a, b, p := storesWithBackup(t)
	a.close(t)
	b.close(t)
	request := backup.RestoreParams{From: p.To, DataDir: a.Dir(), Replace: true, Only: []string{"alpha"}}
	request.BeforeStep(func(step string) error {
		if step == "place alpha" {
			return errors.New("crash")
		}
		return nil
	})
	_, err := backup.Restore(t.Context(), request)
	var unfinished *store.UnfinishedRestoreError
	require.ErrorAs(t, err, &unfinished)
	require.Equal(t, []string{"alpha"}, unfinished.Modules)
	openStore(t, "beta", a.Dir())
	require.ErrorAs(t, newStore(t, "alpha", a.Dir()).Open(t.Context()), &unfinished)
	require.NoError(t, os.Remove(filepath.Join(store.RestoreDir(a.Dir()), "alpha.db")))
	request.BeforeStep(nil)
	_, err = backup.Restore(t.Context(), request)
	require.ErrorContains(t, err, "neither the copy")
}

func TestRestoreOntoAFullDisk(t *testing.T) {
	t.Parallel()
	root := smallDisk(t, 1<<20)
	_, _, p := storesWithBackup(t)
	_, err := backup.Restore(t.Context(), backup.RestoreParams{From: p.To, DataDir: filepath.Join(root, "data")})
	var room *backup.NoSpaceError
	require.ErrorAs(t, err, &room)
	require.NoDirExists(t, store.RestoreDir(filepath.Join(root, "data")))
}
