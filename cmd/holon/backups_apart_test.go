//go:build linux

package main

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
)

// TestBackupsOfTwoNodes backs up order and user one after the other while orders are placed and cancelled, and puts both back. Whichever
// was first, user comes to count what order has.
func TestBackupsOfTwoNodes(t *testing.T) {
	testenv.Proof(t)
	testenv.SkipIfRace(t)
	times := 1
	if testenv.Proving() {
		times = 5
	} else {
		t.Parallel()
	}
	for i := range times {
		for _, first := range []string{"order", "user"} {
			t.Run(fmt.Sprint(first, " first ", i), func(t *testing.T) { backUpApart(t, first) })
		}
	}
}

func backUpApart(t *testing.T, first string) {
	const users, clients = 2, 8
	s := startSplit(t, t.TempDir())
	people, ids := make([]*person, users), make([]string, users)
	for i := range people {
		people[i] = &person{t: t, url: s.gateway.URL}
		ids[i] = people[i].register(fmt.Sprintf("user%d@example.com", i))
	}
	answered, leave := placeOrders(t, people, clients)
	more := func() {
		t.Helper()
		was := countOf(answered)
		require.Eventually(t, func() bool { return countOf(answered) > was+100 }, 30*time.Second, 10*time.Millisecond)
	}
	second := map[string]string{"order": "user", "user": "order"}[first]
	backups := t.TempDir()
	for _, node := range []string{first, second} {
		more()
		holon(t, "backup", "--to", filepath.Join(backups, node), "--node", node, "--data-dir", s.dir)
	}
	more()
	leave()
	s.stop()
	for _, node := range []string{first, second} {
		out := holon(t, "restore", "--from", filepath.Join(backups, node), "--replace", "--data-dir", s.dir)
		require.Contains(t, out, "holon compares", out)
	}

	s = startSplit(t, s.dir)
	for i, p := range people {
		p.url = s.gateway.URL
		p.agrees(ids[i])
	}
	before := countOf(answered)
	answered, leave = placeOrders(t, people, clients)
	more()
	leave()
	s.order.AwaitDelivered()
	for i, p := range people {
		t.Logf("%d of %d orders are there, counted exactly", len(p.exact(ids[i])), before)
	}
}
