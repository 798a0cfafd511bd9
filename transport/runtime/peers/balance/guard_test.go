package balance_test

import (
	"bytes"
	"io"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-kit/kit/endpoint"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/balance"
	"holon/transport/status"
)

// guarded is module shop in the versions 1.0.0, 2.0.0 and so on.
type guarded struct {
	*balance.Guards
	guard  *balance.Guard
	shares []balance.Share
	log    bytes.Buffer
}

// newGuarded makes a version for each weight, each with so many instances. An instance's ID is "<version>~<number>".
func newGuarded(instances int, weights ...int) *guarded {
	g := &guarded{}
	g.Guards = balance.NewGuards(slog.New(slog.NewTextHandler(&g.log, nil)), "shop")
	g.guard = g.Module("shop")
	group := new(balance.Group)
	for i, weight := range weights {
		version := strconv.Itoa(i+1) + ".0.0"
		set := balance.NewSet(balance.Params{Group: group, Version: balance.Instance.Node,
			Factory: func(string) (endpoint.Endpoint, io.Closer, error) { return nil, nil, nil }})
		var all []string
		for n := range instances {
			all = append(all, balance.Instance{ID: version + "~" + strconv.Itoa(n), Addr: "a:1"}.String())
		}
		set.Update(all)
		g.shares = append(g.shares, balance.Share{Version: version, Weight: weight, Set: set})
	}
	g.guard.Follow(g, func() []balance.Share { return g.shares })
	return g
}

func (g *guarded) pick() (a balance.Attempt, version string) {
	a = g.guard.Pick(g.shares, true, nil)
	return a, a.Instance().Node()
}

// send makes n calls, one after another, and counts them by version. A call gets the outcome of the first key that its instance's ID
// begins with, and works without one.
func (g *guarded) send(n int, outcomes map[string]balance.Outcome) map[string]int {
	got := make(map[string]int)
	for range n {
		a, version := g.pick()
		got[version]++
		outcome := balance.Worked
		for prefix, o := range outcomes {
			if strings.HasPrefix(a.Instance().ID, prefix) {
				outcome = o
			}
		}
		a.Done(outcome)
	}
	return got
}

// hold begins n calls and returns them by version.
func (g *guarded) hold(n int) map[string][]balance.Attempt {
	held := make(map[string][]balance.Attempt)
	for range n {
		a, version := g.pick()
		held[version] = append(held[version], a)
	}
	return held
}

func end(calls []balance.Attempt, o balance.Outcome) {
	for _, a := range calls {
		a.Done(o)
	}
}

func (g *guarded) pulled() (versions []string) {
	for _, v := range g.States()[0].Versions {
		if !v.Pulled.IsZero() {
			versions = append(versions, v.Version)
		}
	}
	return versions
}

func TestGuardCountsOnlyFailuresOfTheVersion(t *testing.T) {
	t.Parallel()
	for outcome, want := range map[balance.Outcome][]string{
		balance.Failed: {"2.0.0"}, balance.Erred: {"2.0.0"}, balance.Late: {"2.0.0"}, balance.Broken: {"2.0.0"},
		balance.Unreached: nil, balance.Unknown: nil,
	} {
		for _, instances := range []int{1, 2, 10} {
			g := newGuarded(instances, 50, 50)
			got := g.send(600, map[string]balance.Outcome{"2": outcome})
			require.Equal(t, want, g.pulled(), "outcome %d, %d instances", outcome, instances)
			if want != nil {
				require.Less(t, got["2.0.0"], 100)
			}
		}
	}
}

func TestGuardGivesReasonAndRetries(t *testing.T) {
	t.Parallel()
	g := newGuarded(1, 50, 50)
	late := g.hold(40)["2.0.0"]
	g.send(300, map[string]balance.Outcome{"2": balance.Erred})
	v := g.States()[0].Versions[1]
	require.Regexp(t, `^version 2.0.0 failed \d+ of \d+ requests \(100%\) while version 1.0.0 failed 0 of \d+ \(0%\)$`, v.Why)
	require.Equal(t, 1, strings.Count(g.log.String(), "audit=canary kind=module name=shop version=2.0.0"))
	metrics := prometheus.NewPedanticRegistry()
	metrics.MustRegister(g)
	families, err := metrics.Gather()
	require.NoError(t, err)
	require.Equal(t, "holon_canary_pulled", families[1].GetName())
	require.Zero(t, families[1].GetMetric()[0].GetGauge().GetValue())
	require.InDelta(t, 1, families[1].GetMetric()[1].GetGauge().GetValue(), 0)

	_, err = g.Retry("shops", "")
	require.Equal(t, status.NotFound, status.CodeOf(err))
	_, err = g.Retry("shop", "3.0.0")
	require.Equal(t, status.NotFound, status.CodeOf(err))
	ended, err := g.Retry("shop", "1.0.0")
	require.NoError(t, err)
	require.Empty(t, ended)
	ended, err = g.Retry("shop", "v2.0")
	require.NoError(t, err)
	require.Equal(t, []balance.Pull{{Kind: "module", Name: "shop", Version: "2.0.0", At: v.Pulled, Why: v.Why}}, ended)

	end(late, balance.Failed)
	require.Equal(t, balance.VersionState{Version: "2.0.0"}, g.States()[0].Versions[1], "calls from before the retry do not count")
	g.send(20, map[string]balance.Outcome{"2": balance.Erred})
	require.Empty(t, g.pulled(), "nor does the old evidence")
	g.send(300, map[string]balance.Outcome{"2": balance.Erred})
	require.Equal(t, []string{"2.0.0"}, g.pulled())
}

func TestGuardLeavesOneOfThreeVersions(t *testing.T) {
	t.Parallel()
	g := newGuarded(1, 1, 1, 1)
	g.send(600, map[string]balance.Outcome{"2": balance.Failed, "3": balance.Failed})
	require.Equal(t, []string{"2.0.0", "3.0.0"}, g.pulled())
	require.Equal(t, map[string]int{"1.0.0": 300}, g.send(300, map[string]balance.Outcome{"1": balance.Failed}), "the last one stays")

	got := g.send(100, map[string]balance.Outcome{"1": balance.Unreached})
	require.Greater(t, got["2.0.0"]+got["3.0.0"], 80, "pulled versions serve while no other can be reached")
	require.Equal(t, []string{"2.0.0", "3.0.0"}, g.pulled())
}

func TestGuardIsNotDelayedByAGoodPast(t *testing.T) {
	t.Parallel()
	g := newGuarded(1, 90, 10)
	g.send(500, map[string]balance.Outcome{"1": balance.Erred, "2": balance.Erred})
	g.send(20_000, nil)
	require.Less(t, g.send(2000, map[string]balance.Outcome{"2": balance.Erred})["2.0.0"], 30)
}

func TestGuardIsNotDelayedByAStrayFailure(t *testing.T) {
	t.Parallel()
	g := newGuarded(1, 50, 50)
	held := g.hold(64)
	end(held["1.0.0"], balance.Worked)
	end(held["2.0.0"][:1], balance.Erred)
	end(held["2.0.0"][1:], balance.Worked)
	g.send(1800, nil)
	g.send(400, map[string]balance.Outcome{"2": balance.Erred})
	require.Regexp(t, `^version 2.0.0 failed \d+ of \d\d requests`, g.States()[0].Versions[1].Why)
}

func TestGuardWaitsForASlowVersion(t *testing.T) {
	t.Parallel()
	g := newGuarded(1, 50, 50)
	held := g.hold(3000)
	end(held["2.0.0"], balance.Erred)
	require.Empty(t, g.pulled(), "the other version may hang")
	end(held["1.0.0"][:100], balance.Worked)
	require.Equal(t, []string{"2.0.0"}, g.pulled())
}

func TestGuardComparesRequestsOfTheSameTime(t *testing.T) {
	t.Parallel()
	// In each burst both versions fail: the second at once, the first after it has hung, or its clients give up.
	for _, hung := range []balance.Outcome{balance.Failed, balance.Unknown} {
		g := newGuarded(1, 90, 10)
		for range 10 {
			g.send(70, nil)
			held := g.hold(400)
			end(held["2.0.0"], balance.Failed)
			g.send(300, nil)
			end(held["1.0.0"], hung)
		}
		require.Empty(t, g.pulled())
	}

	g := newGuarded(1, 50, 50)
	held := g.hold(200)
	end(held["1.0.0"], balance.Worked)
	g.send(5000, nil)
	end(held["2.0.0"], balance.Failed)
	require.Equal(t, []string{"2.0.0"}, g.pulled(), "timeouts count however many requests have come since")
}

func TestGuardForgetsVeryOldRequests(t *testing.T) {
	t.Parallel()
	g := newGuarded(1, 50, 50)
	streams := g.hold(200)
	end(streams["1.0.0"], balance.Worked)
	g.send(70_000, nil)
	end(streams["2.0.0"], balance.Failed)
	require.Empty(t, g.pulled(), "an open stream keeps no history in memory")
}

func TestGuardDistinguishesAnInstanceFromItsVersion(t *testing.T) {
	t.Parallel()
	g := newGuarded(2, 90, 10)
	g.send(3000, map[string]balance.Outcome{"2.0.0~0": balance.Erred})
	require.Empty(t, g.pulled(), "one of two instances fails")

	g = newGuarded(1, 90, 10)
	for range 3 {
		held := g.hold(1000)
		end(held["1.0.0"], balance.Worked)
		end(held["2.0.0"], balance.Broken)
		g.send(200, nil)
	}
	require.Empty(t, g.pulled(), "the only instance dies with a hundred calls, three times")

	for range 5 {
		held := g.hold(300)
		end(held["1.0.0"], balance.Worked)
		end(held["2.0.0"], balance.Broken)
	}
	require.Equal(t, []string{"2.0.0"}, g.pulled(), "it takes calls and breaks them all")
}

func TestGuardEjectsADeadInstanceOnce(t *testing.T) {
	t.Parallel()
	g := newGuarded(1, 50, 50)
	calls := g.hold(200)["2.0.0"]
	end(calls[:5], balance.Unreached)
	until := g.shares[1].Set.States()[0].Until
	require.NotZero(t, until)
	for i, a := range calls[5:] {
		a.Done([]balance.Outcome{balance.Broken, balance.Unreached}[i%2])
	}
	require.Equal(t, until, g.shares[1].Set.States()[0].Until)
}

func TestGuardTakesAFailureAfterAGoodBeginning(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // the calls take no time
		g := newGuarded(1, 50, 50)
		held := g.hold(200)
		for _, a := range append(held["1.0.0"], held["2.0.0"]...) {
			a.MarkHealthy()
		}
		end(held["2.0.0"], balance.Failed) // the streams of the other version stay open
		require.Equal(t, []string{"2.0.0"}, g.pulled())
		v := g.States()[0].Versions[1]
		require.Equal(t, v.Requests, v.Failures)
	})
}

func TestGuardTakesStreamsThatEndTogetherForOneFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded(1, 50, 50)
		streams := func() map[string][]balance.Attempt {
			held := g.hold(200)
			for _, a := range append(held["1.0.0"], held["2.0.0"]...) {
				a.MarkHealthy()
			}
			<-time.After(time.Minute)
			return held
		}
		held := streams()
		end(held["1.0.0"], balance.Failed)
		end(held["2.0.0"], balance.Failed)
		require.Empty(t, g.pulled(), "an outage ends the streams of both versions, one after the other")
		for range 4 {
			end(streams()["2.0.0"], balance.Failed)
		}
		require.Equal(t, []string{"2.0.0"}, g.pulled(), "it ends its streams again and again")
	})
}

func TestGuardHasAFloor(t *testing.T) {
	t.Parallel()
	g := newGuarded(1, 99, 1)
	for n := 0; n < 300; {
		a, version := g.pick()
		outcome := balance.Worked
		if version == "2.0.0" {
			if n++; n%25 == 0 {
				outcome = balance.Erred
			}
		}
		a.Done(outcome)
	}
	require.Empty(t, g.pulled(), "4% against none is certain, and too little")
}

func TestGuardUnderConcurrentCalls(t *testing.T) {
	t.Parallel()
	g := newGuarded(2, 45, 45, 10)
	var callers sync.WaitGroup
	for seed := range uint64(8) {
		callers.Go(func() {
			faults := rand.New(rand.NewPCG(seed, 0))
			for range 500 {
				a, version := g.pick()
				if version == "3.0.0" || faults.IntN(10) == 0 {
					a.Done(balance.Erred)
				} else {
					a.Done(balance.Worked)
				}
			}
			g.States()
		})
	}
	callers.Wait()
	require.Equal(t, []string{"3.0.0"}, g.pulled())
}

func TestRoutesKeepTheirGuards(t *testing.T) {
	t.Parallel()
	guards := balance.NewGuards(slog.New(slog.DiscardHandler))
	first := guards.Routes([]string{"a", "b"})
	require.Same(t, first["a"], guards.Routes([]string{"a"})["a"])
	require.Len(t, guards.States(), 1)
	require.NotSame(t, first["b"], guards.Routes([]string{"b"})["b"])
}
