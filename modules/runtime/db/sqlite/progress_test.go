package sqlite_test

import (
	"context"
	"log/slog"
	"regexp"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/storagetest"
)

// logHook calls a function when a line with a message is logged.
type logHook struct {
	slog.Handler
	message string
	fn      func()
}

func (a logHook) Handle(_ context.Context, r slog.Record) error {
	if r.Message == a.message {
		a.fn()
	}
	return nil
}

func (a logHook) Enabled(context.Context, slog.Level) bool { return true }

var migrating = regexp.MustCompile(`not open yet: migration 3 of 4 of order(, .* read and .* written)?$`)

func TestProgressOfACheck(t *testing.T) {
	t.Parallel()
	p, _ := crashedStore(t)
	var s storagetest.Store
	var progress string
	p.Log = slog.New(logHook{Handler: slog.DiscardHandler, message: "database checked", fn: func() { progress = s.Progress() }})
	s = storagetest.NewStore(t, p)
	require.Empty(t, s.Progress())
	require.NoError(t, sqlite.CheckAfterCrash(s.DB, t.Context(), 8<<30))
	require.Regexp(t, `^checking ([\d.]+ [KM]iB of )?8.0 GiB$`, progress)
}

// TestProgressOfAMigration cancels a start during a migration that never ends. The migration must not lock older releases out.
func TestProgressOfAMigration(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	storagetest.OpenAndClose(t, p)
	endless := p
	endless.Migrations = fstest.MapFS{
		"00001_notes.sql": storagetest.Schema["00001_notes.sql"],
		"00002_a.sql":     storagetest.Migration("ALTER TABLE notes ADD COLUMN colour TEXT"),
		"00003_b.sql": storagetest.Migration(`-- +holon breaks older releases
			INSERT INTO notes (id, body) WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT 'x', '' FROM n WHERE i < 0`),
		"00004_c.sql": storagetest.Migration("ALTER TABLE notes ADD COLUMN size INTEGER"),
	}
	s := storagetest.NewStore(t, endless)
	ctx, cancel := context.WithCancel(t.Context())
	opened := make(chan error)
	go func() { opened <- s.Open(ctx) }()
	require.Eventually(t, func() bool {
		return s.Check(t.Context()) != nil && migrating.MatchString(s.Check(t.Context()).Error())
	}, time.Minute, time.Millisecond)
	cancel()
	require.ErrorIs(t, <-opened, context.Canceled)
	require.Empty(t, s.Progress())
	storagetest.OpenAndClose(t, p)
}

func TestClaim(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	s := storagetest.NewStore(t, p)
	require.NoError(t, s.Claim(t.Context()))
	err := storagetest.NewStore(t, p).Claim(t.Context())
	require.ErrorAs(t, err, new(*disk.LockedError))
	require.NoError(t, s.Close(t.Context()), "of one that was claimed and not opened")
	s = storagetest.NewStore(t, p)
	require.NoError(t, s.Claim(t.Context()))
	require.NoError(t, s.Open(t.Context()))
	require.NoError(t, s.Close(t.Context()))
	require.Error(t, s.Claim(t.Context()))
	storagetest.OpenAndClose(t, p)
}
