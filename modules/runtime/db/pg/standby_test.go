package pg_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// TestStandbyThatIsAway leaves commits on the primary that the standby lacks. No write may base its result on them: not on the node that
// made them, not on another node, and not after a restart of the primary.
func TestStandbyThatIsAway(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	pair := postgrestest.StartPair(t)
	p := storagetest.PostgresParams(t, pair.Database)
	p.Server.Writers = 1
	first := storagetest.OpenStore(t, p)
	require.NoError(t, first.Insert(t.Context(), "before", "1"))
	require.Equal(t, "0", queryValue(t, p, "SELECT xmax::text FROM holon_store"), "a write that changes rows needs no second commit")

	const insert = `INSERT INTO notes (id, body) VALUES ($1, '1')`
	errDone := errors.New("done before")
	// repeats are the ways in which a write finds that a note is there already. They return nil or errDone then.
	repeats := map[string]func(ctx context.Context, q *storagetest.Notes, id string) error{
		"reads": func(ctx context.Context, q *storagetest.Notes, id string) error {
			_, err := q.Body(ctx, id)
			return err
		},
		"inserts nothing": func(ctx context.Context, q *storagetest.Notes, id string) error {
			_, err := q.DB.ExecContext(ctx, insert+" ON CONFLICT DO NOTHING", id)
			return err
		},
		"meets a unique index": func(ctx context.Context, q *storagetest.Notes, id string) error {
			if err := q.Insert(ctx, id, "1"); !storage.IsUnique(err) {
				return err
			}
			return errDone
		},
		"writes, reads and rolls back": func(ctx context.Context, q *storagetest.Notes, id string) error {
			if err := q.Insert(ctx, "rolled back", "1"); err != nil {
				return err
			}
			if _, err := q.Body(ctx, id); err != nil {
				return err
			}
			return errDone
		},
	}
	requireDone := func(want bool, s storagetest.Store, id string) {
		t.Helper()
		_, err := moduledb.SQL(s.DB).ExecContext(t.Context(), insert+" ON CONFLICT DO NOTHING", id)
		require.Equal(t, want, err == nil, "a single statement that inserts nothing: %v", err)
		for name, repeat := range repeats {
			err := s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error { return repeat(ctx, q, id) })
			if done := err == nil || errors.Is(err, errDone); done != want {
				t.Errorf("a write that %s: %v", name, err)
			} else if !done {
				require.Contains(t, []status.Code{status.Unavailable, status.DeadlineExceeded}, status.CodeOf(err), "%v", err)
			}
		}
	}
	requireUnknown := func(err error) {
		t.Helper()
		if err == nil || status.From(err).Reason != "outcome_unknown" {
			t.Errorf("a commit that the standby lacks: %v", err)
		}
	}

	require.NoError(t, pair.Standby.Kill())
	stop := pair.CancelWaits(t)
	requireUnknown(first.Insert(t.Context(), "late", "1"))
	requireDone(false, first, "late")
	stop()
	require.NoError(t, pair.Standby.Run())
	requireDone(true, first, "late")

	require.NoError(t, pair.Standby.Kill())
	pair.CancelWaits(t)
	requireUnknown(first.Write(t.Context(), func(ctx context.Context, _ *storagetest.Notes) error {
		return moduledb.WithCommit(ctx, pgdriver.CommitStatement{SQL: insert, Args: []any{"lost"}, Proof: insert, Proven: []any{"lost"}})
	}))
	require.NoError(t, pair.Primary.Kill())
	require.NoError(t, pair.Primary.Run())
	p.Dir = t.TempDir()
	second := storagetest.OpenStore(t, p)
	require.Contains(t, second.All(t, t.Context()), "lost", "reads go on without the standby")
	requireDone(false, first, "lost")
	requireUnknown(storagetest.AddNote(t.Context(), moduledb.SQL(second.DB), "lost too"))
	requireDone(false, second, "lost")

	pair.FailOver(t)
	require.Equal(t, map[string]string{"before": "1", "late": "1"}, second.All(t, t.Context()))
	requireDone(true, first, "late")
}

// TestCommitsAreSynchronous checks that commits are synchronous whatever the database's default is, and that a stronger setting is kept.
func TestCommitsAreSynchronous(t *testing.T) {
	testenv.Slow(t)
	if os.Getenv("HOLON_TEST_POOLER") != "" {
		t.Skip("a pooler's sessions keep the settings that they began with")
	}
	t.Parallel()
	url := postgrestest.Database(t)
	p := storagetest.PostgresParams(t, url)
	admin := p.Server.Database.Open(postgres.SessionOptions{Name: "test", Loose: true}, 1)
	defer func() { require.NoError(t, admin.Close()) }()
	var name string
	require.NoError(t, admin.QueryRowContext(t.Context(), "SELECT current_database()").Scan(&name))
	var log bytes.Buffer
	p.Log, p.Server.Writers = slog.New(slog.NewTextHandler(&log, nil)), 1
	for set, want := range map[string]string{"off": "on", "local": "on", "remote_write": "remote_write", "remote_apply": "remote_apply"} {
		_, err := admin.ExecContext(t.Context(), "ALTER DATABASE "+name+" SET synchronous_commit = "+set)
		require.NoError(t, err)
		s := storagetest.NewStore(t, p)
		require.NoError(t, s.Open(t.Context()))
		var got string
		require.NoError(t, s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
			return q.DB.QueryRowContext(ctx, "SHOW synchronous_commit").Scan(&got)
		}))
		require.NoError(t, s.Close(t.Context()))
		require.Equal(t, want, got, "the database has %s", set)
	}
	require.Contains(t, log.String(), "fsync=off", "which a session cannot change")
}
