package registry_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
)

func TestFollowerKeepsInstancesDuringOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeRegistries("a", "b")
		s.set("a", "1", "2")
		p := follow(t, s)
		require.Equal(t, []string{"[first +1 +2]"}, p.takeChanges(t))
		s.set("a", "-1")
		require.Equal(t, []string{"[-1]"}, p.takeChanges(t))
		s.set("a", "3")
		require.Equal(t, []string{"[+3]"}, p.takeChanges(t))

		for _, name := range s.any {
			s.change(name, func(n *fakeRegistry) { n.away = true })
		}
		s.takeCalls()
		advanceTime(time.Minute)
		require.Empty(t, p.takeChanges(t))
		require.Greater(t, p.failed, 20)
		require.Less(t, p.failed, 40, "nobody is asked without end")
		s.change("a", func(n *fakeRegistry) { n.away = false })
		s.set("a", "4")
		advanceTime(3 * time.Second)
		require.Equal(t, []string{"[+4]"}, p.takeChanges(t), "the mark is still good")
	})
}

func TestFollowerOfEmptyRegistry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeRegistries("a")
		p := follow(t, s)
		require.Equal(t, []string{"[first]"}, p.takeChanges(t), "nothing is an answer")
		advanceTime(time.Minute)
		require.LessOrEqual(t, len(s.takeCalls()), 6, "and told once")
		require.Zero(t, p.failed)
	})
}

func TestFollowerStaysWithNodeUntilItFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeRegistries("a", "b")
		s.set("a", "1", "2", "3")
		s.set("b", "2", "3", "4")
		p := follow(t, s)
		p.takeChanges(t)
		s.any = []string{"b", "a"}
		advanceTime(time.Minute)
		require.NotContains(t, s.takeCalls(), "b", "who has answered is asked again")
		require.Empty(t, p.takeChanges(t))
		s.change("a", func(n *fakeRegistry) { n.away = true })
		advanceTime(time.Second)
		require.Equal(t, []string{"[+4 -1]"}, p.takeChanges(t), "only what is different")
		s.change("a", func(n *fakeRegistry) { n.away = false })
		advanceTime(time.Minute)
		require.NotContains(t, s.takeCalls()[5:], "a")
		require.Empty(t, p.takeChanges(t))
	})
}

// TestFollowerOfLearningNode checks that instances which a learning node does not list stay until that node has finished learning.
func TestFollowerOfLearningNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeRegistries("a")
		s.set("a", "1", "2", "3")
		p := follow(t, s)
		p.takeChanges(t)
		s.restart("a", true)
		s.set("a", "4")
		advanceTime(time.Second)
		require.Equal(t, []string{"[+4]"}, p.takeChanges(t))
		s.set("a", "1", "-4")
		advanceTime(20 * time.Second)
		require.Equal(t, []string{"[-4]"}, p.takeChanges(t), "a goodbye counts")
		s.set("a", "2")
		s.change("a", func(n *fakeRegistry) { n.learning = false })
		advanceTime(3 * time.Second)
		require.Equal(t, []string{"[-3]"}, p.takeChanges(t))
		advanceTime(time.Minute)
		require.Empty(t, p.takeChanges(t))
	})
}

// TestFollowerKeepsLongLeases checks that a lease which a restarted node cannot have yet is kept for its own TTL, and that others are
// not.
func TestFollowerKeepsLongLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeRegistries("a", "b")
		for id, ttl := range map[string]int{"module": 0, "short": 30, "long": 600, "back": 600, "gone": 600} {
			s.nodes["a"].catalog.Set("shop", id, &registry.Instance{ID: id, TTL: ttl})
		}
		p := follow(t, s)
		p.takeChanges(t)
		s.restart("a", false)
		s.change("a", func(n *fakeRegistry) { n.coverageSeconds = 40 })
		advanceTime(20 * time.Second)
		require.Equal(t, []string{"[-module -short]"}, p.takeChanges(t))
		advanceTime(5 * time.Minute)
		s.nodes["a"].catalog.Set("shop", "back", &registry.Instance{ID: "back", TTL: 600})
		s.set("a", "gone", "-gone")
		advanceTime(4 * time.Minute)
		require.Equal(t, []string{"[-gone]"}, p.takeChanges(t))
		advanceTime(time.Minute)
		require.Equal(t, []string{"[-long]"}, p.takeChanges(t), "its time is over")
		advanceTime(time.Hour)
		require.Empty(t, p.takeChanges(t))
	})
}

// TestRestartDoesNotExtendRetainedLeases checks that a second restart of the registry does not extend a retained lease.
func TestRestartDoesNotExtendRetainedLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeRegistries("a")
		s.nodes["a"].catalog.Set("shop", "long", &registry.Instance{ID: "long", TTL: 600})
		p := follow(t, s)
		p.takeChanges(t)
		for range 3 {
			s.restart("a", false)
			s.change("a", func(n *fakeRegistry) { n.coverageSeconds = 30 })
			advanceTime(3 * time.Minute)
			require.Empty(t, p.takeChanges(t))
		}
		advanceTime(time.Minute)
		require.Equal(t, []string{"[-long]"}, p.takeChanges(t))
	})
}

func TestFollowerOfPagedSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeRegistries("a", "b")
		s.page = 2
		s.set("a", "1", "2", "3", "4", "5")
		p := follow(t, s)
		require.Equal(t, []string{"[first +1 +2 +3 +4 +5]"}, p.takeChanges(t), "parts are told at once")
		s.set("b", "1", "2", "5", "6", "7")
		// An instance that changes between two pages ends up in its latest state.
		s.before = func(r registry.ChangesRequest) {
			if r.Boot == "b1" && r.Seq > 0 {
				s.mu.Lock()
				s.before = nil
				s.mu.Unlock()
				s.set("b", "-1", "8", "-7", "-8")
			}
		}
		s.change("a", func(n *fakeRegistry) { n.away = true })
		advanceTime(time.Second)
		require.Equal(t, []string{"[+6 -1 -3 -4]"}, p.takeChanges(t))
	})
}

// TestFollowerOfABrokenSnapshot restarts a node in the middle of a snapshot.
func TestFollowerOfABrokenSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeRegistries("a", "b")
		s.page = 2
		s.set("a", "1", "2", "3")
		p := follow(t, s)
		p.takeChanges(t)
		s.set("b", "1", "2", "3", "4")
		s.before = func(r registry.ChangesRequest) {
			if r.Boot == "b1" && r.Seq > 0 {
				s.mu.Lock()
				s.before = nil
				s.mu.Unlock()
				s.restart("b", false)
				s.set("b", "2", "3", "5")
			}
		}
		s.change("a", func(n *fakeRegistry) { n.away = true })
		advanceTime(2 * time.Second)
		require.Equal(t, []string{"[+5 -1]"}, p.takeChanges(t), "nothing of the run before")
		require.LessOrEqual(t, p.failed, 2)
	})
}
