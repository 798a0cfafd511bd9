package delivery_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
)

// TestDrainingOutbox drains from before its start, as the outbox of a module that restarts on a draining node does.
func TestDrainingOutbox(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.build(t)
		h.outbox.SetDraining(true)
		h.startConsumer(t)
		h.startOutbox(t)
		h.sell(t, sale{Key: "a", Version: 1}, sale{Key: "a", Version: 2})
		advance(time.Minute)
		require.Empty(t, h.postings(t))
		require.Len(t, h.entries(t, model.Waiting), 2, "no attempt is counted")
		require.Contains(t, h.outbox.RelayStates()[0].Reason, "draining and delivers no events")

		h.outbox.SetDraining(false)
		advance(0)
		require.Len(t, h.postings(t), 2)
	})
}
