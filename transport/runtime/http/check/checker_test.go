package check_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/transport/runtime/http/check"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const shop = "shop/1"

// fakeService is a service for probes in a synctest bubble, where waiting takes no real time.
type fakeService struct {
	mu     sync.Mutex
	err    error
	probes int
	mine   bool
	found  []string
}

func (w *fakeService) set(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = err
}

// respond gives err to the next n probes. It counts them, because they come at random intervals of 9 to 11 s.
func (w *fakeService) respond(t *testing.T, n int, err error) {
	t.Helper()
	w.set(err)
	want := w.probeCount() + n
	require.Eventually(t, func() bool { return w.probeCount() == want }, time.Duration(n)*12*time.Second, 100*time.Millisecond)
	synctest.Wait()
}

func (w *fakeService) setMine(mine bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mine = mine
}

func (w *fakeService) reports() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.found)
}

func (w *fakeService) probeCount() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.probes
}

func (w *fakeService) checker(t *testing.T) *check.Checker[string, int] {
	c := check.New(check.Params[string, int]{
		Mine: func(string) bool { w.mu.Lock(); defer w.mu.Unlock(); return w.mine },
		Found: func(_ string, _ int, h check.Health) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.found = append(w.found, h.Status+h.Reason)
		},
		Probe: func(context.Context, check.Target) error {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.probes++
			return w.err
		},
	})
	c.Start(t.Context())
	t.Cleanup(c.Stop)
	return c
}

func every10(rise, fall int) check.Target {
	return check.Target{Address: "10.0.0.1:80", HTTP: "/health", Every: 10 * time.Second, Rise: rise, Fall: fall}
}

func TestRiseAndFall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeService{mine: true}
		c := w.checker(t)
		c.Watch(shop, 1, every10(2, 3), check.Health{Status: check.Unknown})
		<-time.After(3 * time.Second)
		require.Equal(t, []string{"passing"}, w.reports(), "one good answer is enough for one nobody had asked")

		w.respond(t, 2, errors.New(": down"))
		require.Equal(t, []string{"passing"}, w.reports(), "two bad ones are not enough")
		w.respond(t, 1, errors.New(": down"))
		require.Equal(t, []string{"passing", "failing: down"}, w.reports())
		w.respond(t, 2, errors.New(": worse"))
		require.Equal(t, []string{"passing", "failing: down", "failing: worse"}, w.reports(), "another reason is told once")

		w.respond(t, 1, nil)
		require.Len(t, w.reports(), 3, "one good answer is not enough")
		w.respond(t, 1, nil)
		require.Equal(t, "passing", w.reports()[3])
	})
}

// TestResponsibilityMovesBetweenNodes checks that a node probes only the instances that it is responsible for, and continues from the
// health that another node found.
func TestResponsibilityMovesBetweenNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeService{err: errors.New(": down")}
		c := w.checker(t)
		c.Watch(shop, 1, every10(1, 1), check.Health{Status: check.Passing})
		<-time.After(time.Minute)
		require.Zero(t, w.probeCount())
		c.Watch(shop, 1, every10(1, 1), check.Health{Status: check.Failing, Reason: ": down"})
		w.setMine(true)
		<-time.After(12 * time.Second)
		require.Empty(t, w.reports(), "another one has found that before")
		w.set(nil)
		<-time.After(12 * time.Second)
		require.Equal(t, []string{"passing"}, w.reports())
	})
}

// TestForgotten checks that a forgotten instance is not probed, and that a new registration takes effect at once.
func TestForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeService{mine: true}
		c := w.checker(t)
		c.Watch(shop, 1, every10(1, 1), check.Health{Status: check.Unknown})
		<-time.After(3 * time.Second)
		require.Equal(t, 1, w.probeCount())
		c.Watch(shop, 2, every10(1, 2), check.Health{Status: check.Unknown})
		<-time.After(3 * time.Second)
		require.Equal(t, 2, w.probeCount())
		c.Forget(shop)
		c.Forget(shop)
		<-time.After(time.Minute)
		require.Equal(t, 2, w.probeCount())
	})
}

// TestProbesAreLimited also watches its instances before Start.
func TestProbesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int32
		c := check.New(check.Params[int, int]{
			Found: func(int, int, check.Health) { t.Error("a cancelled probe has no result") },
			Probe: func(ctx context.Context, _ check.Target) error {
				running.Add(1)
				defer running.Add(-1)
				<-ctx.Done()
				return ctx.Err()
			},
		})
		for instance := range 100 {
			c.Watch(instance, 1, every10(1, 1), check.Health{Status: check.Unknown})
		}
		<-time.After(time.Minute)
		require.Zero(t, running.Load())
		c.Start(t.Context())
		<-time.After(time.Minute)
		require.EqualValues(t, 64, running.Load())
		c.Stop()
		require.Zero(t, running.Load())
	})
}
