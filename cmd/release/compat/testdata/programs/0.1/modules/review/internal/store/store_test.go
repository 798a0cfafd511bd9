package store_test

import (
	"context"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/review"
	"holon/modules/review/internal/core"
	"holon/modules/review/internal/store"
	"holon/modules/storage"
)

func TestOneReviewEach(t *testing.T) {
	t.Parallel()
	migrations, err := store.Migrations()
	require.NoError(t, err)
	d, err := storage.New(storage.Params{Module: "review", Dir: t.TempDir(), Migrations: migrations, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	s := store.New(d)
	require.NoError(t, d.Open(t.Context()))
	defer func() { require.NoError(t, d.Close(context.WithoutCancel(t.Context()))) }()
	committed := false
	insert := func(id string) error {
		return s.Update(t.Context(), func(ctx context.Context, rows core.Rows) error {
			if err := storage.AfterCommit(ctx, func() { committed = true }); err != nil {
				return err
			}
			return rows.Insert(ctx, review.Review{ID: id, UserID: "ada", SKU: "pen", Stars: 5}, "")
		})
	}
	require.NoError(t, insert("1"))
	require.True(t, committed)
	require.ErrorIs(t, insert("2"), core.ErrTwice)
}
