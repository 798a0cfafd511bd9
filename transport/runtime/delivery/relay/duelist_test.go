package relay

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
)

func takenIDs(items []*queuedDelivery) []int64 {
	var ids []int64
	for _, d := range items {
		ids = append(ids, d.ID)
	}
	return ids
}

// Postponed deliveries come after the others, but are not starved.
func TestDueList(t *testing.T) {
	t.Parallel()
	var h dueDeliveryList
	for id := range int64(4) {
		h.add(&queuedDelivery{Delivery: model.Delivery{ID: 100 + id}, postponedAt: time.Unix(1e9, 0)})
	}
	for id := range int64(10) {
		h.add(&queuedDelivery{Delivery: model.Delivery{ID: id}})
	}
	require.Empty(t, h.take(0))
	require.Equal(t, []int64{0}, takenIDs(h.take(1)))
	require.Equal(t, []int64{1, 2, 100, 3, 4, 5, 101}, takenIDs(h.take(7)))
	h.remove(func(d *queuedDelivery) bool { return slices.Contains([]int64{7, 102}, d.ID) })
	require.Equal(t, []int64{6, 8, 9, 103}, takenIDs(h.take(100)))
	require.Empty(t, h.take(1))
	h.add(&queuedDelivery{Delivery: model.Delivery{ID: 104}, postponedAt: time.Unix(1e9, 0)})
	require.Equal(t, []int64{104}, takenIDs(h.take(1)))
}

func TestProbeThatIsTakenTwiceCountsOnce(t *testing.T) {
	q := newQueue()
	d, g := q.keys.add(model.Delivery{Key: "a"}), q.keys.defaultGroup
	g.backoff = backoff{since: time.Now(), count: 9}
	for range 2 {
		batch, _ := g.takeDueOrProbe(sendLimits{firstAttempts: 1, places: 1, callsPerBatch: BatchSize})
		require.Len(t, batch, 1)
		q.keys.requeue(d, time.Time{})
	}
	q.endProbe([]*queuedDelivery{d})
	q.endProbe([]*queuedDelivery{d})
	require.Zero(t, g.probes)
}
