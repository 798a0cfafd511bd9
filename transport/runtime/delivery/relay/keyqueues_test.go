package relay

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// queuesModel is a simple model of keyQueues: a list for each key, of which only the head may be taken, once it is due.
type queuesModel struct {
	queues *keyQueues
	now    time.Time
	nextID int64
	open   map[string][]int64 // by key, the head first
	due    map[int64]time.Time
	tried  map[int64]bool // has a failed attempt
	flying map[int64]*queuedDelivery
	gone   map[int64]bool // dropped in flight
}

func (m *queuesModel) add(t *rapid.T) {
	key := fmt.Sprintf("k%d", rapid.IntRange(0, 4).Draw(t, "key"))
	m.nextID++
	d := model.Delivery{ID: m.nextID, Key: key}
	if rapid.Bool().Draw(t, "with event") {
		d.Event = &model.Event{}
	}
	if rapid.Bool().Draw(t, "later") {
		d.Due = m.now.Add(time.Duration(rapid.IntRange(1, 20).Draw(t, "in")) * time.Second)
		d.Attempts = rapid.IntRange(0, 2).Draw(t, "attempts")
		m.tried[d.ID] = d.Attempts > 0
	}
	m.queues.add(d)
	m.open[key] = append(m.open[key], d.ID)
	m.due[d.ID] = d.Due
}

func (m *queuesModel) take(t *rapid.T) {
	var fresh, tried []int64
	for _, ids := range m.open {
		switch head := ids[0]; {
		case m.flying[head] != nil || m.due[head].After(m.now):
		case m.tried[head]:
			tried = append(tried, head)
		default:
			fresh = append(fresh, head)
		}
	}
	n, k := rapid.IntRange(0, 6).Draw(t, "first-comers"), rapid.IntRange(0, 3).Draw(t, "tried")
	m.queues.releaseScheduled(m.now)
	gotFresh, gotTried := m.queues.defaultGroup.takeDueOrProbe(sendLimits{firstAttempts: n, retries: k, places: n + k})
	m.took(t, gotFresh, n, fresh)
	m.took(t, gotTried, k, tried)
}

func (m *queuesModel) took(t *rapid.T, got []*queuedDelivery, n int, want []int64) {
	require.Len(t, got, min(n, len(want)))
	for _, d := range got {
		require.Contains(t, want, d.ID, "only heads that are due, each among its kind")
		require.Nil(t, m.flying[d.ID], "never twice")
		m.flying[d.ID] = d
	}
}

func (m *queuesModel) pick(t *rapid.T) *queuedDelivery {
	ids := make([]int64, 0, len(m.flying))
	for id := range m.flying {
		ids = append(ids, id)
	}
	if len(ids) == 0 {
		t.Skip("nothing in flight")
	}
	slices.Sort(ids)
	return m.flying[rapid.SampledFrom(ids).Draw(t, "landed")]
}

// leave removes an id from the list of its key.
func (m *queuesModel) leave(key string, id int64) {
	m.open[key] = slices.DeleteFunc(m.open[key], func(other int64) bool { return other == id })
	if len(m.open[key]) == 0 {
		delete(m.open, key)
	}
	delete(m.flying, id)
	delete(m.due, id)
}

func (m *queuesModel) done(t *rapid.T) {
	d := m.pick(t)
	m.queues.removeFinished(d)
	m.leave(d.Key, d.ID)
}

func (m *queuesModel) requeue(t *rapid.T) {
	d := m.pick(t)
	due := m.now.Add(time.Duration(rapid.IntRange(1, 20).Draw(t, "in")) * time.Second)
	if rapid.Bool().Draw(t, "refused") {
		d.Attempts++
		m.tried[d.ID] = true
	} else {
		d.postponedAt = m.now
	}
	m.queues.requeue(d, due)
	if m.gone[d.ID] {
		m.leave(d.Key, d.ID)
		return
	}
	delete(m.flying, d.ID)
	m.due[d.ID] = due
}

func (m *queuesModel) remove(t *rapid.T) {
	ids := make(map[int64]bool)
	for _, id := range rapid.SliceOfN(rapid.Int64Range(1, max(m.nextID, 1)), 0, 5).Draw(t, "ids") {
		ids[id] = true
	}
	m.queues.remove(ids)
	for key, subqueue := range m.open {
		for _, id := range slices.Clone(subqueue) {
			switch {
			case !ids[id]:
			case m.flying[id] != nil:
				m.gone[id] = true
			default:
				m.leave(key, id)
			}
		}
	}
}

// resetAttempts resets deliveries that are scheduled or in flight, and one that is not queued. It leaves out due heads, because the model
// does not specify which list they are in.
func (m *queuesModel) resetAttempts(t *rapid.T) {
	var asked []model.Delivery
	for key, ids := range m.open {
		for i, id := range ids {
			if i > 0 || m.flying[id] != nil || m.due[id].After(m.now) {
				asked = append(asked, model.Delivery{ID: id, Key: key})
			}
		}
	}
	slices.SortFunc(asked, func(a, b model.Delivery) int { return cmp.Compare(a.ID, b.ID) })
	asked = slices.DeleteFunc(asked, func(model.Delivery) bool { return rapid.Bool().Draw(t, "not this") })
	ids := map[int64]bool{m.nextID + 1: true} // an id that is not queued
	for _, d := range asked {
		ids[d.ID] = true
		m.due[d.ID], m.tried[d.ID] = time.Time{}, false
	}
	here := make(map[int64]bool)
	for _, subqueue := range m.open {
		for _, id := range subqueue {
			here[id] = true
		}
	}
	require.Equal(t, here, m.queues.resetAttempts(ids))
}

// retryPostponed makes the deliveries due that were postponed without a failed attempt.
func (m *queuesModel) retryPostponed(*rapid.T) {
	m.queues.retryPostponed()
	for _, ids := range m.open {
		if head := ids[0]; m.flying[head] == nil && !m.tried[head] {
			m.due[head] = time.Time{}
		}
	}
}

func (m *queuesModel) check(t *rapid.T) {
	size := 0
	var first time.Time
	for _, ids := range m.open {
		size += len(ids)
		if due := m.due[ids[0]]; m.flying[ids[0]] == nil && due.After(m.now) && (first.IsZero() || due.Before(first)) {
			first = due
		}
	}
	require.Equal(t, size, m.queues.size)
	loaded := 0
	for _, subqueue := range m.queues.byKey {
		for _, d := range subqueue {
			if d.Event != nil {
				loaded++
			}
		}
	}
	require.Equal(t, loaded, m.queues.loadedEvents)
	if next, ok := m.queues.nextDue(); ok && next.After(m.now) {
		require.Equal(t, first, next)
	}
	require.Equal(t, size >= 50, m.queues.full())
}

func TestKeyQueuesKeepTheirOrder(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		m := &queuesModel{queues: newKeyQueues(50), now: time.Unix(1e9, 0), open: make(map[string][]int64),
			due: make(map[int64]time.Time), tried: make(map[int64]bool), flying: make(map[int64]*queuedDelivery), gone: make(map[int64]bool)}
		t.Repeat(map[string]func(*rapid.T){
			"add": m.add, "take": m.take, "done": m.done, "later": m.requeue, "remove": m.remove, "revive": m.resetAttempts,
			"hurry": m.retryPostponed,
			"wait": func(t *rapid.T) {
				m.now = m.now.Add(time.Duration(rapid.IntRange(1, 10).Draw(t, "seconds")) * time.Second)
			},
			"": m.check,
		})
	})
}

func TestKeyQueuesKeepFewPayloads(t *testing.T) {
	t.Parallel()
	l := newKeyQueues(2 * maxLoadedEvents)
	for i := range maxLoadedEvents + 10 {
		l.add(model.Delivery{ID: int64(i), Key: fmt.Sprint(i), Event: &model.Event{}})
	}
	require.Equal(t, maxLoadedEvents, l.loadedEvents)
	taken, _ := l.defaultGroup.takeDueOrProbe(sendLimits{firstAttempts: maxQueued, places: maxQueued})
	require.Nil(t, taken[maxLoadedEvents].Event, "it is read again when its turn comes")
	for _, d := range taken {
		l.removeFinished(d)
	}
	require.Zero(t, l.loadedEvents)
	require.Zero(t, l.size)
	require.Empty(t, l.byKey)
}
