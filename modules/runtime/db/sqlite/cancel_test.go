package sqlite_test

import (
	"context"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/storagetest"
)

func TestCancelWhileQueued(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	release := s.BlockWriter(t)
	ctx, cancel := context.WithCancel(t.Context())
	told := make(chan error)
	go func() {
		told <- s.Write(ctx, func(context.Context, *storagetest.Notes) error {
			t.Error("a function ran whose caller had left")
			return nil
		})
	}()
	s.AwaitQueued(t, 1)
	cancel()
	require.ErrorIs(t, <-told, context.Canceled, "told at once, with the writer still busy")
	release()
	require.NoError(t, s.Insert(t.Context(), "a", "1"), "the writer has passed the abandoned one")
}

func TestCancelWhileRunning(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.SharingParams(t.TempDir()))
	release := s.BlockWriter(t)
	ctx, cancel := context.WithCancel(t.Context())
	var told [3]error
	var wg sync.WaitGroup
	write := func(i int, ctx context.Context, fn func(context.Context, *storagetest.Notes) error) {
		wg.Go(func() { told[i] = s.Write(ctx, fn) })
		s.AwaitQueued(t, i+1)
	}
	write(0, t.Context(), storagetest.Inserting("a", "1"))
	write(1, ctx, func(ctx context.Context, q *storagetest.Notes) error {
		if err := q.Insert(ctx, "b", "2"); err != nil {
			return err
		}
		cancel()
		return q.Insert(ctx, "c", "2")
	})
	write(2, t.Context(), storagetest.Inserting("d", "3"))
	release()
	wg.Wait()
	require.Equal(t, [3]error{}, told)
	require.Len(t, s.All(t, t.Context()), 4)
}

func TestCancelledBeforehand(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, s.Insert(ctx, "a", "1"), context.Canceled)
	require.ErrorIs(t, s.Read(ctx, func(ctx context.Context, q *storagetest.Notes) error {
		_, err := q.All(ctx)
		return err
	}), context.Canceled)
	require.Empty(t, s.All(t, t.Context()))
}

func TestFullQueueBlocksCallers(t *testing.T) {
	t.Parallel()
	s := storagetest.OpenStore(t, storagetest.Params(t.TempDir()))
	release := s.BlockWriter(t)
	var wg sync.WaitGroup
	for i := range sqlite.QueueLimit {
		wg.Go(func() {
			if err := s.Insert(t.Context(), strconv.Itoa(i), "x"); err != nil {
				t.Error(err)
			}
		})
	}
	s.AwaitQueued(t, sqlite.QueueLimit)

	ctx, cancel := context.WithCancel(t.Context())
	told := make(chan error)
	go func() { told <- s.Insert(ctx, "impatient", "x") }()
	cancel()
	require.ErrorIs(t, <-told, context.Canceled)

	wg.Go(func() {
		if err := s.Insert(t.Context(), "patient", "x"); err != nil {
			t.Error(err)
		}
	})
	release()
	wg.Wait()
	all := s.All(t, t.Context())
	require.Len(t, all, sqlite.QueueLimit+1)
	require.Contains(t, all, "patient")
}
