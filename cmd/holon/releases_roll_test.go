package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage/postgres/postgrestest"
)

// TestRollingUpgrade replaces the nodes of a cluster one after the other by those of this release, and goes back the same way, while
// clients order and cancel. No client that tries again is refused, nothing that was answered is lost, and all is counted once.
func TestRollingUpgrade(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	first, last := buildRelease(t, "47fb551"), buildRelease(t, "86a1bbc")
	t.Parallel()
	t.Run("47fb551 on files", func(t *testing.T) {
		t.Parallel()
		roll(t, first, binary, []string{"gateway,registry", "user", "order"})
	})
	t.Run("86a1bbc on files", func(t *testing.T) {
		t.Parallel()
		roll(t, last, reminderBinary(t), []string{"gateway,registry", "user", "order,reminder"})
	})
	t.Run("86a1bbc on PostgreSQL", func(t *testing.T) { // both releases work on the same schemas at once
		t.Parallel()
		database := postgrestest.Database(t)
		runBinary(t, last, "db", "init", database)
		roll(t, last, reminderBinary(t), []string{"gateway,registry", "user,order,reminder", "user,order,reminder"}, "--database", database)
	})
}

// roll takes three nodes with these groups of modules from one binary to another, and back. The first is the gateway. If the last
// runs reminder, timers are set along the way.
func roll(t *testing.T, old, today string, groups []string, args ...string) {
	const clients, users = 8, 3
	dir := t.TempDir()
	nodes, addrs := make([]*process, len(groups)), make([][]string, len(groups))
	run := func(i int, release string) {
		t.Helper()
		nodes[i] = startBinary(t, release, dir, slices.Concat([]string{"--name", fmt.Sprintf("n%d", i+1), "-m", groups[i]}, addrs[i], args)...)
	}
	run(0, old)
	seed := nodes[0].gossip()
	// All that others know of the first node stays as it is.
	addrs[0] = []string{"--http-addr", strings.TrimPrefix(nodes[0].URL, "http://"), "--gossip-addr", seed}
	for i := 1; i < len(groups); i++ {
		addrs[i] = []string{"--join", seed}
		run(i, old)
	}

	people, ids := make([]*person, users), make([]string, users)
	for i := range people {
		people[i] = &person{t: t, url: nodes[0].URL}
		ids[i] = people[i].register(fmt.Sprintf("user%d@example.com", i))
	}
	reminds := strings.Contains(groups[2], "reminder")
	var before planned
	var timers []string
	if reminds {
		before = plan(t, people[0], nodes[2])
	}
	answered, leave := placeOrders(t, people, clients)
	count := func() (n int) {
		answered.Range(func(any, any) bool { n++; return true })
		return n
	}
	counted := func() (n int) { // which user knows by events alone
		a, err := people[0].try("GET", "/users/"+ids[0], "")
		var account struct {
			Count int `json:"order_count"`
		}
		if err == nil && json.Unmarshal(a.raw, &account) == nil {
			n = account.Count
		}
		return n
	}
	atWork := func() { // with the nodes as they are now
		was, knew := count(), counted()
		require.Eventually(t, func() bool { return count() > was+50 && counted() > knew }, 20*time.Second, 10*time.Millisecond,
			"%d orders answered, %d before; user counts %d, %d before", count(), was, counted(), knew)
	}
	for _, step := range []struct {
		to    string
		order []int
	}{{today, []int{1, 2, 0}}, {old, []int{1, 0, 2}}} {
		for _, i := range step.order {
			atWork()
			if reminds {
				text := fmt.Sprint("timer", len(timers))
				people[0].remind(text, time.Now().Add(time.Second))
				timers = append(timers, text)
			}
			nodes[i].stop()
			run(i, step.to)
		}
		atWork()
	}
	leave()
	for _, n := range nodes {
		n.settled()
	}
	if reminds {
		before.requireKept(t, people[0], nodes[2], timers...)
	}
	stored := map[string]bool{}
	for i, p := range people {
		for id := range p.exact(ids[i]) {
			stored[id] = true
		}
	}
	answered.Range(func(key, id any) bool {
		require.True(t, stored[id.(string)], "the order of %s is lost", key)
		return true
	})
	require.Len(t, stored, count())
	t.Logf("%d orders answered over six upgrades and returns of nodes: all there, all counted once", len(stored))
}
