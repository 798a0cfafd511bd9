package eventstest

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
)

// Machine is a randomized state machine test. It runs random sequences of publishes, operator commands, faults and crashes, and then
// lets all deliveries finish.
//
// Every committed event must have been handled once, plus once for each replay that selected it. The events of each key must have been
// handled in the order of their versions. Machine can run under testing/synctest.
func Machine(t *testing.T, s Setup) {
	rapid.Check(noDeadlineT{t}, func(r *rapid.T) {
		m := newStateMachine(t, s)
		r.Cleanup(func() { m.discardSystem(m.sys) })
		r.Repeat(map[string]func(*rapid.T){
			"sell": m.publishRandomEvents, "sell more": m.publishRandomEvents, "sell yet more": m.publishRandomEvents, "undo": m.publishAndRollBack,
			"wait": m.sleepRandomTime, "wait more": m.sleepRandomTime, "close or open": m.startOrStopConsumer, "retry": m.retryDeliveries, "replay": m.replayEvents,
			"restart": m.restartOutbox, "crash": m.crash, // these two take most of the time
		})
		m.finishDeliveries(r)
		m.checkInvariants(r)
	})
}

// noDeadlineT wraps a *testing.T so that package rapid does not call its Deadline method, which is forbidden under testing/synctest.
type noDeadlineT struct{ *testing.T }

// stateMachine is the system under test, together with a model of its expected state.
type stateMachine struct {
	t      *testing.T
	sys    *testSystem
	faults *faultPlan
	// versions has the latest version of each event key. committed lists the events that the publisher's log must contain, in order.
	versions  map[string]int64
	committed []testEvent
	// poisoned has the test events that were made to fail so often that they may have become dead letters.
	poisoned map[testEvent]bool
	// replays counts the replays of each event.
	replays  map[string]int
	replayed int
}

func newStateMachine(t *testing.T, s Setup) *stateMachine {
	m := &stateMachine{t: t, faults: newFaultPlan(), versions: make(map[string]int64), poisoned: make(map[testEvent]bool), replays: make(map[string]int)}
	m.startSystem(newSystem(t, s))
	m.sys.startConsumer(t)
	return m
}

// startSystem starts the relay of a newly opened system, with faults injected. It does not start the consumer.
func (m *stateMachine) startSystem(sys *testSystem) {
	m.sys = sys
	sys.handlerErr = m.faults.injectHandlerFault
	sys.wrapPublisher = func(p model.Publisher) model.Publisher { return faultyPublisher{p, m.faults} }
	sys.resetOutbox(m.t)
	sys.startOutboxes(m.t)
}

// discardSystem stops a system and removes its files.
func (m *stateMachine) discardSystem(sys *testSystem) {
	sys.stop()
	sys.shop.Close(m.t)
	sys.till.Close(m.t)
	require.NoError(m.t, os.RemoveAll(sys.dir))
}

// drawRandomEvents generates random test events for one transaction, and plans the faults to inject into their deliveries.
func (m *stateMachine) drawRandomEvents(r *rapid.T) (facts []contract.Fact, sales []testEvent) {
	versions := make(map[string]int64)
	for range rapid.IntRange(1, 3).Draw(r, "sales") {
		s := testEvent{Key: rapid.SampledFrom([]string{"a", "b", "c", "d"}).Draw(r, "key")}
		versions[s.Key]++
		s.Version = m.versions[s.Key] + versions[s.Key]
		facts = append(facts, rapid.SampledFrom([]contract.Topic[testEvent]{sold, repaid}).Draw(r, "topic").Fact(s))
		sales = append(sales, s)
		switch rapid.IntRange(0, 5).Draw(r, "luck") {
		case 0:
			m.poisoned[s] = true
			m.faults.setFaults(s, slices.Repeat([]fault{faultRejected}, len(m.sys.settings.Retry)+1))
		case 1, 2:
			m.faults.setFaults(s, rapid.SliceOfN(rapid.SampledFrom(allFaults()), 1, 3).Draw(r, "faults"))
		}
	}
	return facts, sales
}

func (m *stateMachine) publishRandomEvents(r *rapid.T) {
	facts, sales := m.drawRandomEvents(r)
	require.NoError(r, m.sys.publish(m.t.Context(), nil, facts...))
	for _, s := range sales {
		m.versions[s.Key] = s.Version
	}
	m.committed = append(m.committed, sales...)
}

func (m *stateMachine) publishAndRollBack(r *rapid.T) {
	facts, _ := m.drawRandomEvents(r)
	require.ErrorIs(r, m.sys.publish(m.t.Context(), errRollBack, facts...), errRollBack)
}

func (m *stateMachine) sleepRandomTime(r *rapid.T) {
	<-time.After(time.Duration(rapid.IntRange(0, 50).Draw(r, "ms")) * time.Millisecond)
}

// crash simulates killing the process at this moment. The test continues with a copy of the database files.
func (m *stateMachine) crash(*rapid.T) {
	old := m.sys
	open := old.consumer != nil
	m.startSystem(old.simulateCrash(m.t))
	if open {
		m.sys.startConsumer(m.t)
	}
	m.discardSystem(old)
}

// restartOutbox stops the outbox in an orderly way, and starts a new one.
func (m *stateMachine) restartOutbox(*rapid.T) {
	m.sys.outboxes[0].Stop()
	m.sys.resetOutbox(m.t)
	m.sys.startOutboxes(m.t)
}

func (m *stateMachine) startOrStopConsumer(*rapid.T) {
	if m.sys.consumer == nil {
		m.sys.startConsumer(m.t)
		return
	}
	m.sys.consumer.Stop()
	m.sys.consumer = nil
}

func (m *stateMachine) retryDeliveries(r *rapid.T) {
	state := rapid.SampledFrom([]model.State{model.Parked, model.Retrying, ""}).Draw(r, "state")
	_, err := m.sys.outboxes[0].Retry(m.t.Context(), model.Filter{State: state})
	require.NoError(r, err)
}

func (m *stateMachine) replayEvents(r *rapid.T) {
	f := model.Filter{
		Key:   rapid.SampledFrom([]string{"", "a", "b"}).Draw(r, "key"),
		Topic: rapid.SampledFrom([]string{"", sold.Name}).Draw(r, "topic"),
	}
	selected := 0
	for _, e := range m.sys.publishedEvents(r) {
		if (f.Key == "" || f.Key == e.Key) && (f.Topic == "" || f.Topic == e.Topic) {
			m.replays[e.ID]++
			selected++
		}
	}
	m.replayed++
	n, err := m.sys.outboxes[0].Replay(m.t.Context(), ledger.Name, fmt.Sprint("replay-", m.replayed), f)
	require.NoError(r, err)
	require.Equal(r, selected, n)
}

// finishDeliveries stops injecting faults, and waits until every delivery has succeeded.
func (m *stateMachine) finishDeliveries(r *rapid.T) {
	m.faults.removeAll()
	if m.sys.consumer == nil {
		m.sys.startConsumer(m.t)
	}
	backoff := wake.Backoff{Min: time.Millisecond, Max: 100 * time.Millisecond}
	for checks := 0; ; checks++ {
		switch backlog := m.sys.backlog(r); {
		case backlog.Parked > 0:
			_, err := m.sys.outboxes[0].Retry(m.t.Context(), model.Filter{State: model.Parked})
			require.NoError(r, err)
		case backlog.Open == 0:
			return
		}
		<-time.After(backoff.Delay(checks))
	}
}

func (m *stateMachine) checkInvariants(r *rapid.T) {
	var sales []testEvent
	first := make(map[string]*model.Event) // the first posting for each cause
	times := make(map[string]int)
	postings := m.sys.handledEvents(r)
	for i, p := range postings {
		times[p.Cause]++
		if first[p.Cause] == nil {
			first[p.Cause] = &postings[i]
		}
	}
	last := make(map[string]string)
	for _, e := range m.sys.publishedEvents(r) {
		s := testEvent{e.Key, e.Version}
		sales = append(sales, s)
		require.Equal(r, 1+m.replays[e.ID], times[e.ID], "effects of %v", s)
		delete(times, e.ID)
		if !m.poisoned[s] {
			require.Greater(r, first[e.ID].ID, last[e.Key], "%v is out of order", s)
			last[e.Key] = first[e.ID].ID
		}
	}
	require.Equal(r, m.committed, sales)
	require.Empty(r, times, "effects of what was never committed")
}
