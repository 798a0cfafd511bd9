package balance_test

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-kit/kit/endpoint"
	"github.com/go-kit/kit/sd"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/balance"
)

// newSet returns a set of these instances.
func newSet(t *testing.T, instances ...string) *balance.Set {
	t.Helper()
	s := balance.NewSet(balance.Params{Factory: factory, Self: "me~b1"})
	_, bad := s.Update(instances)
	require.Empty(t, bad)
	return s
}

func readyAt(node string) string    { return node + "~b1@127.0.0.1:1;ready" }
func drainingAt(node string) string { return node + "~b1@127.0.0.1:1;draining" }

// fail lets calls on an instance fail.
func fail(t *testing.T, s *balance.Set, node string, times int) {
	t.Helper()
	for range times {
		callNode(t, s, node, balance.Failed)
	}
}

// callNode makes a call that goes to the node, leaving out the others.
func callNode(t *testing.T, s *balance.Set, node string, o balance.Outcome) {
	t.Helper()
	var others []*balance.Entry
	for {
		e := s.Pick(false, others)
		require.NotNil(t, e, "no instance on %s", node)
		if e.Instance().Node() == node {
			e.Done(o)
			break
		}
		others = append(others, e)
	}
	for _, e := range others {
		e.Done(balance.Unknown)
	}
}

// countPicks counts where calls go, one after the other.
func countPicks(s *balance.Set, calls int) map[string]int {
	nodes := make(map[string]int)
	for range calls {
		if e := s.Pick(false, nil); e != nil {
			nodes[e.Instance().Node()]++
			e.Done(balance.Worked)
		}
	}
	return nodes
}

func TestCallsAreSpread(t *testing.T) {
	t.Parallel()
	s := newSet(t, readyAt("a"), readyAt("b"), readyAt("c"))
	nodes := countPicks(s, 3000)
	for _, node := range []string{"a", "b", "c"} {
		require.InDelta(t, 1000, nodes[node], 200)
	}
}

func TestTheLessBusyOfTwo(t *testing.T) {
	t.Parallel()
	s := newSet(t, readyAt("a"), readyAt("b"))
	first := s.Pick(false, nil)
	for range 100 {
		second := s.Pick(false, nil)
		require.NotEqual(t, first.Instance(), second.Instance())
		second.Done(balance.Worked)
	}
	first.Done(balance.Worked)
}

func TestDrainingOnesComeLast(t *testing.T) {
	t.Parallel()
	s := newSet(t, readyAt("a"), drainingAt("b"))
	require.Equal(t, map[string]int{"a": 100}, countPicks(s, 100))
	s.Update([]string{drainingAt("b")})
	require.Equal(t, map[string]int{"b": 100}, countPicks(s, 100))
	s.Update([]string{readyAt("b")})
	require.False(t, s.Instances()[0].Draining, "it came back")
}

func TestEmptySet(t *testing.T) {
	t.Parallel()
	s := newSet(t)
	require.Nil(t, s.Pick(true, nil))
	changed := s.Changed()
	s.Update([]string{readyAt("a")})
	<-changed
	require.NotNil(t, s.Pick(false, nil))
}

func TestFiveFailuresEject(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSet(t, readyAt("a"), readyAt("b"))
		fail(t, s, "a", 4)
		callNode(t, s, "a", balance.Worked)
		fail(t, s, "a", 4)
		callNode(t, s, "a", balance.Unknown)
		require.Positive(t, countPicks(s, 100)["a"], "not five in a row")
		fail(t, s, "a", 5) // the calls of countPicks succeeded
		require.Equal(t, map[string]int{"b": 100}, countPicks(s, 100))

		lasts := time.Second
		for range 8 {
			wait(lasts - time.Millisecond)
			require.Equal(t, "b", picked(s, true), "too early to try")
			wait(time.Millisecond)
			require.Equal(t, map[string]int{"b": 100}, countPicks(s, 100), "not with calls that may not be repeated")
			probe := s.Pick(true, nil)
			require.Equal(t, "a", probe.Instance().Node())
			require.Equal(t, "b", picked(s, true), "one probe at a time")
			probe.Done(balance.Failed)
			lasts = min(2*lasts, 30*time.Second)
		}
		wait(lasts)
		probe := s.Pick(true, nil)
		require.Equal(t, "a", probe.Instance().Node())
		changed := s.Changed()
		probe.Done(balance.Worked)
		<-changed
		require.Positive(t, countPicks(s, 100)["a"])
	})
}

// TestAnyCallIsAProbeInTheEnd covers a set that receives no repeatable calls.
func TestAnyCallIsAProbeInTheEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSet(t, readyAt("a"), readyAt("b"))
		fail(t, s, "a", 5)
		wait(2*time.Second - time.Millisecond)
		require.Equal(t, map[string]int{"b": 100}, countPicks(s, 100))
		wait(time.Millisecond)
		probe := s.Pick(false, nil)
		require.Equal(t, "a", probe.Instance().Node())
		require.Equal(t, "b", picked(s, false), "one probe at a time")
		wait(30 * time.Second)
		quiet := probe
		probe = s.Pick(false, nil)
		require.Equal(t, "a", probe.Instance().Node(), "a probe that never ends does not keep the instance out")
		probe.Done(balance.Worked)
		quiet.Done(balance.Unknown)
		require.Positive(t, countPicks(s, 100)["a"])
	})
}

// TestEjectedIsCalledOutsideTheLock checks that the callback may use the set.
func TestEjectedIsCalledOutsideTheLock(t *testing.T) {
	t.Parallel()
	var s *balance.Set
	told := 0
	s = balance.NewSet(balance.Params{Factory: factory, Ejected: func(in balance.Instance, lasts time.Duration) {
		require.Equal(t, "a", in.Node())
		require.Equal(t, time.Second, lasts)
		require.False(t, s.States()[0].Until.IsZero())
		told++
	}})
	s.Update([]string{readyAt("a"), readyAt("b")})
	fail(t, s, "a", 5)
	require.Equal(t, 1, told)
}

// wait lets time pass in a bubble.
func wait(d time.Duration) { <-time.After(d) }

func picked(s *balance.Set, repeatable bool) string {
	e := s.Pick(repeatable, nil)
	defer e.Done(balance.Unknown)
	return e.Instance().Node()
}

// idle is the factory for a set that only picks.
func idle(string) (endpoint.Endpoint, io.Closer, error) { return nil, nil, nil }

// TestMarkHealthyDuringACall checks that a long call can end an ejection before the call ends.
func TestMarkHealthyDuringACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := balance.NewSet(balance.Params{Factory: idle})
		s.Update([]string{"a~1@h:1;ready", "b~1@h:2;ready"})
		for range 5 {
			s.PickAt("a").Done(balance.Failed)
		}
		require.Equal(t, "b", s.PickHealthy(true, nil).Instance().Node())
		<-time.After(1001 * time.Millisecond)
		probe := s.Pick(true, nil)
		require.Equal(t, "a", probe.Instance().Node())
		require.Equal(t, "b", s.Pick(true, nil).Instance().Node(), "one probe at a time")
		probe.MarkHealthy()
		seen := make(map[string]bool)
		for range 20 {
			seen[s.PickHealthy(false, nil).Instance().Node()] = true
		}
		require.True(t, seen["a"])
	})
}

// TestGroups checks that the limit on ejections applies to the sets of a group together.
func TestGroups(t *testing.T) {
	var g balance.Group
	one, other := balance.NewSet(balance.Params{Factory: idle, Group: &g}), balance.NewSet(balance.Params{Factory: idle, Group: &g})
	one.Update([]string{"a~1@h:1;ready"})
	other.Update([]string{"b~1@h:2;ready"})
	eject := func(s *balance.Set, node string) {
		for range 5 {
			s.PickAt(node).Done(balance.Failed)
		}
	}
	eject(one, "a")
	require.Nil(t, one.PickHealthy(false, nil))
	eject(other, "b")
	require.NotNil(t, other.PickHealthy(false, nil), "half stays")
	one.Update(nil)
	other.Update([]string{"b~1@h:2;ready", "c~1@h:3;ready"})
	eject(other, "b")
	require.Equal(t, "c", other.PickHealthy(false, nil).Instance().Node(), "what has gone is not counted")
}

func TestAtMostHalfAreEjected(t *testing.T) {
	t.Parallel()
	s := newSet(t, readyAt("a"), readyAt("b"), readyAt("c"))
	for _, node := range []string{"a", "b", "c"} {
		fail(t, s, node, 10)
	}
	require.Len(t, countPicks(s, 100), 2)

	alone := newSet(t, readyAt("a"))
	fail(t, alone, "a", 10)
	require.Equal(t, map[string]int{"a": 1}, countPicks(alone, 1), "the only one is better than none")

	s = newSet(t, readyAt("a"), readyAt("b"))
	fail(t, s, "a", 5)
	s.Update([]string{readyAt("a")})
	require.Equal(t, map[string]int{"a": 1}, countPicks(s, 1), "the others have gone")
}

func TestUpdateKeepsInstanceState(t *testing.T) {
	t.Parallel()
	s := newSet(t, readyAt("a"), readyAt("b"))
	fail(t, s, "a", 5)
	s.Update([]string{readyAt("b"), drainingAt("a")})
	require.Equal(t, map[string]int{"b": 100}, countPicks(s, 100))
	s.Update([]string{readyAt("b"), "a~b2@127.0.0.1:1;ready"})
	require.Positive(t, countPicks(s, 100)["a"], "started again it is another")
}

func TestInvalidInstances(t *testing.T) {
	t.Parallel()
	s := newSet(t)
	_, bad := s.Update([]string{"", "a", "a~b", "a~b@", "@x;ready", "a~b@x", "a~b@x;starting", "a~b@x;ready", readyAt("me")})
	require.Len(t, bad, 7)
	require.Equal(t, []balance.Instance{{ID: "a~b", Addr: "x"}}, s.Instances())
	require.Equal(t, "a~b@x;ready", s.Instances()[0].String())

	broken := errors.New("broken")
	s = balance.NewSet(balance.Params{Factory: func(string) (endpoint.Endpoint, io.Closer, error) { return nil, nil, broken }})
	_, bad = s.Update([]string{readyAt("a")})
	require.ErrorIs(t, bad[0], broken)
	require.Empty(t, s.Instances())
}

// instancer is an sd.Instancer whose events the test sends.
type instancer struct {
	mu sync.Mutex
	ch chan<- sd.Event
}

func (i *instancer) Register(ch chan<- sd.Event) { i.mu.Lock(); i.ch = ch; i.mu.Unlock() }
func (i *instancer) Deregister(chan<- sd.Event)  {}
func (i *instancer) Stop()                       {}

type closer func()

func (c closer) Close() error { c(); return nil }

func TestFollow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var closed, told []string
		s := balance.NewSet(balance.Params{Factory: func(in string) (endpoint.Endpoint, io.Closer, error) {
			return nil, closer(func() { closed = append(closed, in) }), nil
		}})
		i := &instancer{}
		stop := s.Follow(i, func(err error) { told = append(told, err.Error()) })
		say := func(e sd.Event) {
			i.ch <- e
			synctest.Wait()
		}
		say(sd.Event{Instances: []string{readyAt("a"), readyAt("b"), "rubbish"}})
		require.Len(t, s.Instances(), 2)
		require.Len(t, told, 1)
		say(sd.Event{Err: errors.New("lost")})
		require.Len(t, s.Instances(), 2, "what was known last")
		require.Len(t, told, 2)
		say(sd.Event{Instances: []string{readyAt("b")}})
		require.Equal(t, []string{readyAt("a")}, closed)
		stop()
		require.Equal(t, []string{readyAt("a"), readyAt("b")}, closed)
		require.Empty(t, s.Instances())
	})
}

func factory(string) (endpoint.Endpoint, io.Closer, error) { return nil, nil, nil }

// TestPickWhileAnInstanceComesBack checks that the only instance is always picked, even while its unreachable flag changes.
func TestPickWhileAnInstanceComesBack(t *testing.T) {
	var away, done atomic.Bool
	s := balance.NewSet(balance.Params{Factory: factory, Away: func(balance.Instance) *atomic.Bool { return &away }})
	_, bad := s.Update([]string{balance.Instance{ID: "a~b1", Addr: "10.0.0.1:1"}.String()})
	require.Empty(t, bad)
	var flipping sync.WaitGroup
	defer flipping.Wait()
	defer done.Store(true)
	flipping.Go(func() {
		for !done.Load() {
			away.Store(!away.Load())
		}
	})
	for range 50_000 {
		e := s.Pick(false, nil)
		require.NotNil(t, e)
		e.Done(balance.Unknown)
	}
}
