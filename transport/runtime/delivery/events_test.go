package delivery_test

import (
	"flag"
	"testing"
	"testing/synctest"

	"go.uber.org/goleak"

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

// setup opens stores on SQLite.
func setup() eventstest.Setup {
	return eventstest.Setup{
		Store: func(t *testing.T, dir, name string) eventstest.Store { return openModule(t, dir, name) },
	}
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
