package moduledb_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/testkit/testenv"
)

// counts is a cache of notes whose body is a number, by id.
type counts struct {
	storagetest.Store
	known *moduledb.Cache[int]
	loads atomic.Int64
}

func newCounts(t *testing.T, p moduledb.Params, remembered int) *counts {
	t.Helper()
	s := storagetest.OpenStore(t, p)
	return &counts{Store: s, known: moduledb.NewCache[int](s.DB, remembered)}
}

func (c *counts) set(ctx context.Context, id string, n int, end error) error {
	return c.Write(ctx, func(ctx context.Context, q *storagetest.Notes) error {
		c.known.Changed(id)
		_, err := q.DB.ExecContext(ctx, `INSERT INTO notes (id, body) VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET body = excluded.body`, id, strconv.Itoa(n))
		return errors.Join(err, end)
	})
}

func (c *counts) get(ctx context.Context, id string) (n int, err error) {
	err = c.Read(ctx, func(ctx context.Context, q *storagetest.Notes) (err error) {
		n, err = c.known.Get(ctx, id, func(ctx context.Context, id string) (int, error) {
			c.loads.Add(1)
			body, err := q.Body(ctx, id)
			if err != nil {
				return 0, err
			}
			return strconv.Atoi(body)
		})
		return err
	})
	return n, err
}

func TestCacheReadsOnce(t *testing.T) {
	t.Parallel()
	c := newCounts(t, storagetest.Params(t.TempDir()), 10)
	_, err := c.get(t.Context(), "a")
	require.Error(t, err)
	require.NoError(t, c.set(t.Context(), "a", 1, nil), "what was not there is not remembered as missing")
	c.loads.Store(0)
	for range 3 {
		n, err := c.get(t.Context(), "a")
		require.NoError(t, err)
		require.Equal(t, 1, n)
	}
	require.EqualValues(t, 1, c.loads.Load())
}

// TestCacheIsBounded checks that writes to keys which are never read do not use memory permanently.
func TestCacheIsBounded(t *testing.T) {
	t.Parallel()
	c := newCounts(t, storagetest.Params(t.TempDir()), 10)
	for n := range 50 {
		require.NoError(t, c.set(t.Context(), strconv.Itoa(n), n, nil))
	}
	require.LessOrEqual(t, moduledb.CachedKeys(c.known), 10)
}

// TestCacheMatchesTheDatabase reads while writers change the same keys and roll back every second change. There are more keys than the
// cache holds.
func TestCacheMatchesTheDatabase(t *testing.T) {
	testenv.Deep(t)
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		c := newCounts(t, p, 2)
		ids := []string{"a", "b", "c"}
		for _, id := range ids {
			require.NoError(t, c.set(t.Context(), id, 0, nil))
		}
		undone := errors.New("undone")
		var writers, readers sync.WaitGroup
		var over atomic.Bool
		for _, id := range ids {
			writers.Go(func() {
				for n := 1; n <= 300; n++ { // odd ones are undone
					if n%2 == 1 {
						if err := c.set(t.Context(), id, n, undone); !errors.Is(err, undone) {
							t.Errorf("write of %s: %v", id, err)
						}
						continue
					}
					if err := c.set(t.Context(), id, n, nil); err != nil {
						t.Errorf("write of %s: %v", id, err)
					}
					if found, err := c.get(t.Context(), id); found != n || err != nil {
						t.Errorf("%s is %d after %d was written: %v", id, found, n, err)
					}
				}
			})
			for range 2 {
				readers.Go(func() {
					for last := 0; !over.Load(); {
						n, err := c.get(t.Context(), id)
						if n%2 == 1 || n < last || err != nil {
							t.Errorf("%s is %d after it was %d: %v", id, n, last, err)
							return
						}
						last = n
					}
				})
			}
		}
		writers.Wait()
		over.Store(true)
		readers.Wait()
	})
}
