package consumer

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/events/internal/model"
)

// undoingInbox undoes every effect of a batch, as PostgreSQL's inbox does with a pipelined effect that has failed.
type undoingInbox struct{ model.InboxPort }

func (undoingInbox) OnceEach(_ context.Context, effects []*model.Effect) error {
	for _, e := range effects {
		e.Ran, e.Undone, _ = true, true, e.Run(e.Context)
	}
	return nil
}

func (undoingInbox) Once(ctx context.Context, _ model.Receipt, run func(context.Context) error) (bool, error) {
	return true, run(ctx)
}

// An undone effect is never reported as done. Its handler runs again only if it has not seen an error yet.
func TestUndoneEffects(t *testing.T) {
	t.Parallel()
	errHandler, errStatement := errors.New("from the handler"), errors.New("from a statement")
	for want, results := range map[error][]error{errHandler: {errHandler}, errStatement: {nil, errStatement}} {
		w := newEffectWriter(&Config{Ports: &model.Ports{Inbox: undoingInbox{}, Shared: true}, Settings: model.Settings{Timeout: time.Minute}})
		runs := 0
		_, err := w.runWithReceipt(t.Context(), model.Receipt{}, func(context.Context) error {
			runs++
			return results[runs-1]
		})
		require.ErrorIs(t, err, want)
		require.Len(t, results, runs)
	}
}
