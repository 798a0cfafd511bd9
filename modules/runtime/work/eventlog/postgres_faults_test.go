package eventlog_test

import (
	"errors"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

const counters = "CREATE TABLE counters (key text PRIMARY KEY, n bigint NOT NULL)"

// TestReasonWithNUL uses a handler's error with a NUL byte, which PostgreSQL cannot store. The event must be parked, and the outcomes
// of later events must be saved.
func TestReasonWithNUL(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	local := bus.NewLocal()
	t.Cleanup(func() { require.NoError(t, local.Close()) })
	messages, err := local.Subscribe(t.Context(), counter)
	require.NoError(t, err)
	go func() {
		for m := range messages {
			if m.Metadata["subject"] != "bad" {
				m.Ack()
				continue
			}
			m.Metadata["holon-reason"] = "the bank said: \x00no\xff"
			m.Nack()
		}
	}()
	r := startRelay(t, postgresParams(t, "order"), local)
	require.NoError(t, r.exec(t.Context(), counters))
	require.NoError(t, r.count(t.Context(), "bad", 0))
	require.NoError(t, r.count(t.Context(), "good", 0))
	require.Eventually(t, func() bool { return len(r.open(t, t.Context())) == 0 }, time.Minute, 10*time.Millisecond)
	parked := r.list(t, t.Context(), model.Filter{State: model.Parked})
	require.Len(t, parked, 1)
	require.Equal(t, "the bank said: no", parked[0].Reason)
}

// publisherFunc is a Publisher of one function.
type publisherFunc func(...*message.Message) error

func (p publisherFunc) Publish(_ string, messages ...*message.Message) error { return p(messages...) }

// TestDroppedInFlight drops an event while its subscriber works on it. When that fails, the event does not come again.
func TestDroppedInFlight(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	arrived, fail := make(chan string, 100), make(chan struct{})
	r := startRelay(t, postgresParams(t, "order"), publisherFunc(func(messages ...*message.Message) error {
		version := messages[0].Metadata["keyversion"]
		if arrived <- version; version == "1" {
			<-fail
			return errors.New("not now")
		}
		return nil
	}))
	require.NoError(t, r.exec(t.Context(), counters))
	require.NoError(t, r.count(t.Context(), "a", 0))
	require.Equal(t, "1", <-arrived)
	n, err := r.out.Drop(t.Context(), model.Filter{Key: "a"})
	require.NoError(t, err)
	require.Equal(t, 1, n)
	require.NoError(t, r.count(t.Context(), "a", 0))
	close(fail)
	require.Equal(t, "2", <-arrived)
}
