package sqlite_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// mirror is a copy of a database file that is built only from a follower's changes.
type mirror struct {
	*sqlite.Follower
	content []byte
	last    sqlite.Changes
}

func follow(t *testing.T, s storagetest.Store, closed string) *mirror {
	t.Helper()
	f, err := s.Follow(t.Context(), closed)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, f.Close()) })
	return &mirror{Follower: f}
}

func (m *mirror) apply(c sqlite.Changes) error {
	size := int(c.Pages) * c.PageSize
	m.content, m.last = append(m.content, make([]byte, max(size-len(m.content), 0))...)[:size], c
	return c.Each(func(number uint32, page []byte) error {
		copy(m.content[int(number-1)*c.PageSize:], page)
		return nil
	})
}

func (m *mirror) catchUp(t *testing.T, limit int64) {
	t.Helper()
	require.NoError(t, sqlite.ReadChanges(t.Context(), []*sqlite.Follower{m.Follower}, limit, func(c []sqlite.Changes) error { return m.apply(c[0]) }))
}

// requireSame closes the store, and compares its file with the mirror.
func (m *mirror) requireSame(t *testing.T, s storagetest.Store) {
	t.Helper()
	require.NoError(t, s.Close(t.Context()))
	m.catchUp(t, 0)
	require.NotEmpty(t, m.last.Closed)
	file, err := os.ReadFile(filepath.Join(s.Dir(), store.FileOf(s.Module())))
	require.NoError(t, err)
	require.True(t, bytes.Equal(file, m.content), "the file has %d bytes, and the mirror %d", len(file), len(m.content))
}

func (m *mirror) count(t *testing.T, module string) (n int) {
	t.Helper()
	path := filepath.Join(t.TempDir(), store.FileOf(module))
	require.NoError(t, os.WriteFile(path, m.content, 0o600))
	require.NoError(t, sqlite.View(t.Context(), path, module, func(ctx context.Context, db sqlconn.DBTX) error {
		return db.QueryRowContext(ctx, "SELECT count(*) FROM notes").Scan(&n)
	}))
	return n
}

// fill returns a statement that inserts n notes of 4 KB.
func fill(name string, n int) string {
	return fmt.Sprintf(`WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < %d)
		INSERT INTO notes SELECT '%s-' || i, hex(randomblob(2000)) FROM c`, n, name)
}

func TestFollowerMissesNoPage(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := storagetest.NewStore(t, storagetest.Params(t.TempDir()))
	s.LimitCache(1 << 20) // so that what is undone has reached the journal
	require.NoError(t, s.Open(t.Context()))
	require.NoError(t, s.Exec(t.Context(), fill("before", 200), nil))
	whole, piecewise, undone := follow(t, s, ""), follow(t, s, ""), errors.New("undone")
	random := rand.New(rand.NewPCG(3, 7))
	for i := range 60 {
		switch name := fmt.Sprint(i); random.IntN(7) {
		case 0:
			require.ErrorIs(t, s.Exec(t.Context(), fill(name, 400), undone), undone)
		case 1:
			require.NoError(t, s.Exec(t.Context(), fill(name, 400), nil))
		case 2:
			require.NoError(t, s.Exec(t.Context(), "DELETE FROM notes WHERE rowid % 3 = 0; PRAGMA incremental_vacuum", nil))
		case 3:
			whole.catchUp(t, 0)
		case 4:
			require.ErrorIs(t, sqlite.ReadChanges(t.Context(), []*sqlite.Follower{whole.Follower}, 0, func([]sqlite.Changes) error { return undone }), undone)
		default:
			require.NoError(t, s.Insert(t.Context(), name, "small"))
		}
		piecewise.catchUp(t, 256<<10)
		require.LessOrEqual(t, piecewise.last.Count, 64)
	}
	whole.requireSame(t, s)
	piecewise.requireSame(t, s)
}

func TestFollowerReportsPendingChanges(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	m := follow(t, s, "")
	m.catchUp(t, 0)
	require.EqualValues(t, m.last.Pages, m.last.Count)
	waiting, since := m.Pending()
	require.Zero(t, waiting)
	require.Zero(t, since)

	require.NoError(t, s.Insert(t.Context(), "a", "one"))
	waiting, since = m.Pending()
	require.EqualValues(t, 2*4096, waiting, "a page of the table and one of its index")
	require.NoError(t, sqlite.ReadChanges(t.Context(), []*sqlite.Follower{m.Follower}, 0, func(c []sqlite.Changes) error {
		require.NoError(t, s.Insert(t.Context(), "b", "two"), "writes go on")
		_, still := m.Pending()
		require.Equal(t, since, still, "what is being read still waits")
		return m.apply(c[0])
	}))
	require.Equal(t, since, m.last.Since)
	require.Equal(t, 1, m.count(t, "order"))
	_, later := m.Pending()
	require.True(t, later.After(since))
}

func TestFollowerGoesOnAfterAClose(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	first := storagetest.OpenStore(t, p)
	before := follow(t, first, "")
	require.NoError(t, first.Exec(t.Context(), fill("a", 50), nil))
	before.requireSame(t, first)

	second := storagetest.OpenStore(t, p)
	require.NoError(t, second.Insert(t.Context(), "early", "written before anybody follows"))
	after := follow(t, second, before.last.Closed)
	after.content = before.content
	after.requireSame(t, second)
	require.Less(t, after.last.Count, 10)

	unseen := storagetest.OpenStore(t, p)
	require.NoError(t, unseen.Exec(t.Context(), fill("b", 5), nil))
	require.NoError(t, unseen.Close(t.Context()))
	anew := follow(t, storagetest.OpenStore(t, p), after.last.Closed)
	anew.catchUp(t, 0)
	require.EqualValues(t, anew.last.Pages, anew.last.Count)
}

func TestFollowerSeesWhatAnotherProgramWrites(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	require.NoError(t, s.Insert(t.Context(), "own", "note"))
	m := follow(t, s, "")
	m.catchUp(t, 0)
	other, err := sql.Open("sqlite", filepath.Join(s.Dir(), "order.db"))
	require.NoError(t, err)
	for i, then := range []string{"", "; PRAGMA wal_checkpoint(TRUNCATE)"} {
		_, err = other.ExecContext(t.Context(), fill(fmt.Sprint(i), 10)+then)
		require.NoError(t, err)
		m.catchUp(t, 0)
		require.Equal(t, 11+10*i, m.count(t, "order"))
	}
	require.NoError(t, other.Close())
	m.requireSame(t, s)
}

func TestChangesOfSeveralStoresHaveOneInstant(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	cause := storagetest.OpenStore(t, p)
	p.Module = "user"
	effect := storagetest.OpenStore(t, p)
	causes, effects := follow(t, cause, ""), follow(t, effect, "")
	read := func() error {
		return sqlite.ReadChanges(t.Context(), []*sqlite.Follower{effects.Follower, causes.Follower}, 0, func(c []sqlite.Changes) error {
			return errors.Join(effects.apply(c[0]), causes.apply(c[1]))
		})
	}
	release := effect.BlockWriter(t)
	require.NoError(t, read(), "an open transaction holds up nobody")
	release()

	ctx, stop := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	defer writing.Wait()
	defer stop()
	writing.Go(func() {
		for i := 0; cause.Insert(ctx, fmt.Sprint(i), "") == nil && effect.Insert(ctx, fmt.Sprint(i), "") == nil; i++ {
			continue
		}
	})
	for effects.count(t, "user") < 30 {
		require.NoError(t, read())
		require.Contains(t, []int{0, 1}, causes.count(t, "order")-effects.count(t, "user"))
	}
}

func TestCloseKeepsOnlySoManyChanges(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	m := follow(t, s, "")
	for i := range 65 {
		require.NoError(t, s.Insert(t.Context(), fmt.Sprint(i), strings.Repeat("x", 1<<20)))
	}
	closed := make(chan error, 1)
	err := sqlite.ReadChanges(t.Context(), []*sqlite.Follower{m.Follower}, 0, func(c []sqlite.Changes) error {
		go func() { closed <- s.Close(t.Context()) }()
		for {
			if err := c[0].Each(func(uint32, []byte) error { return nil }); err != nil {
				return err
			}
		}
	})
	require.Equal(t, status.Unavailable, status.CodeOf(err), "a large read gives way: %v", err)
	require.NoError(t, <-closed)
	require.ErrorIs(t, sqlite.ReadChanges(t.Context(), []*sqlite.Follower{m.Follower}, 0, nil), sqlite.ErrChangesLost)
}

// TestLargeReadGivesWayToARestart restarts the module user during a large read of the changes of order.
func TestLargeReadGivesWayToARestart(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	order := storagetest.OpenStore(t, p)
	require.NoError(t, order.Insert(t.Context(), "large", strings.Repeat("x", 17<<20)))
	p.Module = "user"
	user := storagetest.OpenStore(t, p)
	followers := []*sqlite.Follower{follow(t, order, "").Follower, follow(t, user, "").Follower}
	require.NoError(t, user.Close(t.Context()))
	user = storagetest.OpenStore(t, p)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	continued := make(chan error, 1)
	err := sqlite.ReadChanges(ctx, followers, 0, func(c []sqlite.Changes) error {
		each := func() error { return c[0].Each(func(uint32, []byte) error { return nil }) }
		require.NoError(t, each(), "a store that is closed waits for nothing")
		go func() { continued <- user.ContinueFollowing(t.Context(), followers[1]) }()
		for {
			if err := each(); err != nil {
				return err
			}
		}
	})
	require.NoError(t, <-continued)
	require.NoError(t, ctx.Err())
	require.Equal(t, status.Unavailable, status.CodeOf(err), "%v", err)
}
