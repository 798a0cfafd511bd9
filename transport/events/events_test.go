package events_test

import (
	"flag"
	"testing"
	"testing/synctest"

	"github.com/ThreeDotsLabs/watermill/message"
	"go.uber.org/goleak"

	"holon/transport/events"
	"holon/transport/runtime/testkit/eventstest"
	"holon/transport/runtime/testkit/testenv"
)

func TestMain(m *testing.M) {
	checks := "60"
	if testenv.Race {
		checks = "4"
	}
	_ = flag.Set("rapid.checks", checks) // unless the command line says otherwise
	// A watermill router that could not subscribe always leaks this goroutine.
	goleak.VerifyTestMain(m,
		goleak.IgnoreAnyFunction("github.com/ThreeDotsLabs/watermill/message.(*Router).watchAllHandlersStopped.func1"))
}

// setup is the in-process backend on SQLite.
func setup() eventstest.Setup {
	return eventstest.Setup{
		Features: eventstest.Features{Refuses: true, Judges: true, KeyOrder: true},
		Pubsub: func(t *testing.T) (message.Publisher, message.Subscriber) {
			l := events.NewLocal()
			t.Cleanup(func() { _ = l.Close() })
			return l, l
		},
		Store: func(t *testing.T, dir, name string) eventstest.Store { return openModule(t, dir, name) },
	}
}

func TestLocalPubsub(t *testing.T) {
	t.Parallel()
	eventstest.Pubsub(t, setup())
}

func TestLocalPath(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	keys, versions := 1000, 20
	if testenv.Race {
		keys, versions = 100, 20
	}
	eventstest.Path(t, setup(), keys, versions)
}

func TestLocalEdges(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	eventstest.Edges(t, setup())
}

func TestLocalMachine(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { eventstest.Machine(t, setup()) })
}

// TestMachineWithOwnSource has a source of the program's own, so each event needs a message.
func TestMachineWithOwnSource(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	s := setup()
	s.Pubsub = func(t *testing.T) (message.Publisher, message.Subscriber) {
		publisher, source := setup().Pubsub(t)
		return publisher, struct{ *events.Local }{source.(*events.Local)}
	}
	synctest.Test(t, func(t *testing.T) { eventstest.Machine(t, s) })
}
