package bench

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// paymentsPerRequest is the number of events that one request publishes.
const paymentsPerRequest = 20

// measureHandler measures how fast the ledger program processes a backlog. It drains the nodes, and publishes payments to random
// accounts from 0 to accounts-1. The measured time runs from the end of the drain until the last payment is applied.
func measureHandler(t testing.TB, pg *postgresServer, cfg systemConfig, accounts, payments int) figures {
	ledger, dir := nodetest.Build(t, "cmd/release/bench/ledger"), t.TempDir()
	s := startOnPostgres(t, pg, ledger, dir, cfg)
	s.countEffects = s.numberQuery(t, "SELECT sum(balance) FROM ledger.balances")
	s.countPending = s.numberQuery(t, "SELECT count(*) FROM ledger.deliveries")
	execute(t, s.db.DB, "INSERT INTO ledger.balances SELECT generate_series(0, $1 - 1), 0", cfg.users)
	execute(t, s.db.DB, "VACUUM ANALYZE ledger.balances")
	onAllNodes := func(command string) {
		for _, n := range s.nodes {
			ledger.Run(t, command, n.Name, "--config", "none", "--data-dir", dir)
		}
	}

	onAllNodes("drain")
	want := make([]int64, cfg.users)
	list := make([]string, payments)
	for i := range list {
		account := rand.N(accounts)
		want[account]++
		list[i] = fmt.Sprintf(`{"id":%q,"account":%d,"amount":1}`, uuid.NewV7(), account)
	}
	startLoad(t, s.nodes, forCount(payments/paymentsPerRequest), func(c *client, i int) error {
		return c.post("/payments/", "", "["+strings.Join(list[i*paymentsPerRequest:][:paymentsPerRequest], ",")+"]", http.StatusOK)
	}).wait(t)
	require.Zero(t, s.countEffects(), "drained nodes have delivered events")

	m := startUsageMeter(t, s, time.Second)
	began := time.Now()
	onAllNodes("undrain")
	events := float64(payments)
	s.awaitEffects(t, events)
	took := time.Since(began)
	s.awaitNoPending(t)

	f := m.stopAndDivide(events, "event")
	f["events/s"] = events / took.Seconds()
	f["runs/event"] = scrapeMetrics(t, s.nodes)["ledger_handler_runs_total"] / events
	wrong := queryNumber(t, s.db.DB, "SELECT count(*) FROM ledger.balances WHERE balance <> ($1::bigint[])[account + 1]", want)
	require.Zero(t, wrong, "accounts with a wrong balance")
	return f
}
