package storage_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
	"holon/transport/contract"
)

// newTags returns a tally of tags, which are written together at the end, and how often that was.
func newTags(g storagetest.Tagger) (tally *storage.Tally[map[string]string], written *int) {
	written = new(int)
	return storage.NewTally(func() map[string]string { return make(map[string]string) },
		func(ctx context.Context, tags map[string]string) error {
			*written++
			for note, tag := range tags {
				if err := g.Tag(ctx, note, tag); err != nil {
					return err
				}
			}
			return nil
		}), written
}

func TestTallyIsWrittenAtTheEnd(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		s, g := storagetest.OpenTagged(t, p)
		tally, written := newTags(g)
		write := func(tags map[string]string, end error) error {
			return s.Write(t.Context(), func(ctx context.Context, q *storagetest.Notes) error {
				for note, tag := range tags {
					into, err := tally.Within(ctx)
					require.NoError(t, err)
					into[note] = tag // the notes themselves come later
				}
				require.NoError(t, q.Insert(ctx, "a", "1"))
				require.NoError(t, q.Insert(ctx, "b", "2"))
				return end
			})
		}
		require.ErrorIs(t, write(map[string]string{"a": "red"}, storagetest.ErrOwn), storagetest.ErrOwn)
		require.Zero(t, *written, "what failed has no end")
		require.Regexp(t, "(?i)foreign key", write(map[string]string{"nobody": "red"}, nil))
		require.Empty(t, s.All(t, t.Context()), "an error at the end undoes all")
		require.Zero(t, g.Count(t))

		*written = 0
		require.NoError(t, write(map[string]string{"a": "red", "b": "blue"}, nil))
		require.Equal(t, 1, *written)
		require.Equal(t, 2, g.Count(t), "nothing of an earlier write is left")

		_, err := tally.Within(t.Context())
		require.ErrorContains(t, err, "not inside a transaction")
	})
}

func TestTallyKeepsTenantsApart(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		s, _ := storagetest.OpenTagged(t, p)
		tenant, written := contract.ContextValue[string]{Name: "tenant"}, make(map[string]int)
		tally := storage.NewTally(func() *int { return new(int) }, func(ctx context.Context, sum *int) error {
			name, err := tenant.Of(ctx)
			written[name] = *sum
			return err
		})
		require.NoError(t, s.Write(t.Context(), func(ctx context.Context, _ *storagetest.Notes) error {
			for _, name := range []string{"a", "b", "a"} { // as the handlers of three events in one transaction
				ctx, err := tenant.With(ctx, name)
				require.NoError(t, err)
				sum, err := tally.Within(ctx)
				require.NoError(t, err)
				*sum++
			}
			return nil
		}))
		require.Equal(t, map[string]int{"a": 2, "b": 1}, written)
	})
}
