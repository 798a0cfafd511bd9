package sqlite

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/sqlite/wal"
)

func TestInstantIsFoundBetweenSlowCommits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithTimeout(t.Context(), 3*time.Second)
		var writers sync.WaitGroup
		defer writers.Wait()
		defer stop()
		var r changedPagesReader
		for range 3 { // each is always in a commit, and no two commits end together
			tail := wal.NewTail()
			r.open = append(r.open, &Follower{set: &followerSet{tail: tail}})
			writers.Go(func() {
				for ctx.Err() == nil {
					_ = tail.EndTransaction(func() error { <-time.After(200 * time.Millisecond); return nil })
				}
			})
			<-time.After(67 * time.Millisecond)
		}
		require.NoError(t, r.blockCommits(ctx))
		for _, f := range r.open {
			f.set.tail.Unlock()
		}
	})
}
