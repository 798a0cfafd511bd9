package watching

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/work/eventlog"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
)

var ticked = contract.Topic[string]{Name: "sky.ticked", Schema: 1}

// faultyLog is a SharedLog whose events have their ids as payloads.
type faultyLog struct {
	mu               sync.Mutex
	cursor           *eventlog.Cursor
	ids              []string
	pollErr, loadErr error
}

func (l *faultyLog) set(pollErr, loadErr error, ids ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pollErr, l.loadErr, l.ids = pollErr, loadErr, append(l.ids, ids...)
}

func (l *faultyLog) NewEventIDs(_ context.Context, c *eventlog.Cursor, _ []string) ([]string, bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pollErr != nil {
		return nil, false, l.pollErr
	}
	ids := l.ids
	l.ids = nil
	if c != l.cursor {
		l.cursor = c
		return nil, false, nil
	}
	return ids, true, nil
}

func (l *faultyLog) LoadForWatchers(_ context.Context, ids []string) (events []*model.Event, isComplete bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		if id != "deleted" {
			events = append(events, &model.Event{ID: id, Topic: ticked.Name, Schema: 1, Data: []byte(strconv.Quote(id))})
		}
	}
	return events, len(events) == len(ids), l.loadErr
}

func TestWatcherIsNotifiedWhenTheLogFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		hub, err := NewHub(Params{
			Declarations: []Declaration{{Name: "eye", Host: "eye", Topics: []contract.AnyTopic{ticked}}},
			Log:          slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry(),
		})
		require.NoError(t, err)
		received := make(chan string, 100)
		r, err := hub.NewReceiver("eye", "", []delivery.Watcher{
			delivery.Watch(ticked, func(_ context.Context, id string) { received <- id }),
			delivery.Missed(func(context.Context) { received <- "missed" }),
		})
		require.NoError(t, err)
		receivedWithin := func(d time.Duration) (got []string) {
			require.NoError(t, wake.Sleep(t.Context(), d))
			synctest.Wait()
			for len(received) > 0 {
				got = append(got, <-received)
			}
			return got
		}
		log, down := new(faultyLog), errors.New("down")
		hub.StartSending(t.Context(), "sky", log)
		r.Start()

		log.set(down, nil, "1")
		require.Empty(t, receivedWithin(maxLogDelay/3))
		log.set(nil, down, "2")
		require.Empty(t, receivedWithin(maxLogDelay/3))
		log.set(nil, nil)
		require.Equal(t, []string{"1", "2"}, receivedWithin(time.Second), "a short outage loses nothing")

		log.set(down, nil, "3")
		require.Equal(t, []string{"missed"}, receivedWithin(maxLogDelay+time.Second))
		log.set(nil, nil)
		require.Equal(t, []string{"missed"}, receivedWithin(time.Second), "the end of a long outage")

		log.set(nil, nil, "deleted", "4")
		require.ElementsMatch(t, []string{"missed", "4"}, receivedWithin(time.Second))

		hub.StopSending(t.Context(), "sky")
		require.Equal(t, []string{"missed"}, receivedWithin(time.Minute), "the publisher has left this node")
		require.NoError(t, r.Stop(t.Context()))
	})
}

func TestDeparturesOfPublishers(t *testing.T) {
	t.Parallel()
	// Each phase has the publisher's instances for a minute.
	for name, row := range map[string]struct {
		phases    [][]string
		confirmed string
		want      []int
	}{
		"crash":                    {phases: [][]string{{"a", "b"}, {"b"}}, want: []int{0, 1}},
		"crash beside the own log": {phases: [][]string{{"a", ownLog}, {ownLog}}, want: []int{0, 0}},
		"crash of the last":        {phases: [][]string{{"a"}, {}, {"b"}}, want: []int{0, 1, 1}},
		"stop":                     {phases: [][]string{{"a"}, {}, {"b"}}, confirmed: "a", want: []int{0, 0, 0}},
		"stop and later crash":     {phases: [][]string{{"a"}, {"a"}, {"b"}}, confirmed: "a", want: []int{0, 0, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m, losses := newDepartureMonitor(), make([]int, len(row.phases))
				for i, ids := range row.phases {
					instances := make(map[string]bool)
					for _, id := range ids {
						instances[id] = true
					}
					for range 60 {
						require.NoError(t, wake.Sleep(t.Context(), departureCheckInterval))
						if m.check(instances) {
							losses[i]++
						}
					}
					if i == 0 && row.confirmed != "" {
						m.confirmStop(row.confirmed)
					}
				}
				require.Equal(t, row.want, losses)
			})
		})
	}
}
