//go:build linux

package systemtest

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestSQLiteBesidePostgreSQL checks that order, on two nodes with PostgreSQL, drops the accounts that user has lost in a restore of
// its SQLite file.
func TestSQLiteBesidePostgreSQL(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir, database := t.TempDir(), newDatabase(t)
	var nodes []*process
	run := func() (url string) {
		nodes = nil
		for _, node := range [][2]string{{"g", "gateway,registry"}, {"user", "user"}, {"order1", "order"}, {"order2", "order"}} {
			args := []string{"--name", node[0], "-m", node[1], "--database", database, "--database-modules", "order"}
			if len(nodes) > 0 {
				args = append(args, "--join", nodes[0].GossipAddr())
			}
			nodes = append(nodes, start(t, dir, args...))
		}
		return nodes[0].URL
	}
	settled := func() {
		for _, p := range nodes {
			p.AwaitEventsDelivered()
		}
	}
	url := run()
	ada, bob := &apiClient{t: t, url: url}, &apiClient{t: t, url: url}
	adaID := ada.register("ada@example.com")
	settled()
	to := filepath.Join(t.TempDir(), "backup")
	runHolon(t, "backup", "--to", to, "--node", "user", "--data-dir", dir)
	bob.register("bob@example.com")
	settled()
	for range 4 { // reaches both nodes of order
		ada.expect(201, "POST", "/orders", oneBookOrder)
		bob.expect(201, "POST", "/orders", oneBookOrder)
	}
	settled()
	for _, p := range nodes {
		p.Stop()
	}
	runHolon(t, "restore", "--from", to, "--replace", "--data-dir", dir)

	ada.url = run()
	bob.url = ada.url
	// The limit is short, because the relay compares again after a minute anyway.
	require.Eventually(t, func() bool {
		a, err := bob.send("POST", "/orders", oneBookOrder)
		return err == nil && a.code == 404 && a.field(t, "code") == "user_not_found"
	}, 30*time.Second, 50*time.Millisecond, "order goes by what it had heard of an account that is not there")
	ada.expect(201, "POST", "/orders", oneBookOrder)
	ada.awaitCounted(adaID)
	settled()
}
