package storage

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestInstantIsFoundBetweenSlowCommits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithTimeout(t.Context(), 3*time.Second)
		var writers sync.WaitGroup
		defer writers.Wait()
		defer stop()
		var r reading
		for range 3 { // each is always in a commit, and no two commits end together
			tail := newTail()
			r.open = append(r.open, &Follower{file: &file{tail: tail}})
			writers.Go(func() {
				for ctx.Err() == nil {
					_ = tail.finish(func() error { <-time.After(200 * time.Millisecond); return nil })
				}
			})
			<-time.After(67 * time.Millisecond)
		}
		require.NoError(t, r.stopCommits(ctx))
		for _, f := range r.open {
			f.file.tail.unlock()
		}
	})
}

func TestFailedCommitIsRememberedBetweenFollowers(t *testing.T) {
	t.Parallel()
	store := &file{path: filepath.Join(t.TempDir(), "order.db"), tail: newTail()}
	journal := journalOfCommits([]uint32{2, 3, 4})
	write := func() error { return os.WriteFile(journalOf(store.path), journal, 0o600) }
	require.Error(t, store.tail.finish(func() error { return errors.Join(write(), errors.New("the sync has failed")) }))
	first, second := &Follower{file: store, pageSize: smallPage}, &Follower{file: store, pageSize: smallPage}
	require.NoError(t, store.tail.add(first))
	store.tail.remove(first)
	require.NoError(t, store.tail.add(second))
	defer store.tail.remove(second)
	second.changed.take(100, 0)

	copy(journal, journalOfCommits([]uint32{2, 5}))
	require.NoError(t, store.tail.finish(write))
	numbers, _, _ := second.changed.take(100, 0)
	require.Equal(t, []uint32{2, 5}, numbers)
}
