package bench

import (
	"context"
	"database/sql"
	_ "embed"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// shopConnections is the size of both programs' pools. It is holon's default.
const shopConnections = "16"

// These variables select a variant of the program in ./usual.
const (
	readCommitted = "USUAL_READ_COMMITTED=yes"
	sharedCommits = "USUAL_SHARED_COMMITS=yes"
)

//go:embed testdata/shop_history.sql
var shopHistory string

// shopRows is the number of customers in shopHistory, and also the number of products.
const shopRows = 2000

// usualHolon returns the program in ./usual, with additional environment variables.
func usualHolon(env ...string) contender {
	return contender{"holon", func(t testing.TB, pg *postgresServer, cfg systemConfig) *system {
		program := nodetest.Build(t, "cmd/release/bench/usual")
		program.Env = append([]string{"HOLON_DATABASE_CONNECTIONS=" + shopConnections}, env...)
		s := startOnPostgres(t, pg, program, t.TempDir(), cfg)
		s.countPending = s.numberQuery(t, "SELECT count(*) FROM shop.deliveries")
		s.prepareShop(t, "shop")
		return s
	}}
}

// usualWithKeys is usualHolon under a load that reviews the given number of products. Each product is an event key.
func usualWithKeys(name string, keys int, env ...string) contender {
	return contender{name, func(t testing.TB, pg *postgresServer, cfg systemConfig) *system {
		s := usualHolon(env...).start(t, pg, cfg)
		s.name = name
		s.reviewedProducts = keys
		return s
	}}
}

var usualPeer = contender{"peer", func(t testing.TB, pg *postgresServer, cfg systemConfig) *system {
	s := startPeerProcess(t, pg, cfg, "-shop", "-connections", shopConnections)
	s.prepareShop(t, "public")
	return s
}}

// prepareShop fills the shop's tables in a schema, and connects the dashboard. Afterwards s.db finds the tables by their plain names.
func (s *system) prepareShop(t testing.TB, schema string) {
	searchPath := "search_path=" + schema
	s.db.DB = openUntracked(t, s.db.address, searchPath)
	execute(t, s.db.DB, shopHistory)
	execute(t, s.db.DB, "VACUUM ANALYZE customers, products, orders, order_lines, reviews, ratings, counters")

	address, err := url.Parse(s.db.address)
	require.NoError(t, err)
	role := "dashboard_" + address.Path[1:]
	execute(t, s.db.DB, "CREATE ROLE "+role+" LOGIN IN ROLE pg_read_all_data")
	execute(t, s.db.DB, "ALTER ROLE "+role+" SET "+searchPath)
	address.User = url.User(role)
	startDashboard(t, address.String())
}

const dashboardQuery = `SELECT status, count(*), sum(total) FROM (SELECT * FROM orders ORDER BY id DESC LIMIT 500) latest GROUP BY status`

// startDashboard keeps a connection open until the measurement ends, and runs dashboardQuery on it once a second.
func startDashboard(t testing.TB, address string) {
	db, err := sql.Open("pgx", address+"?application_name=dashboard")
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	execute(t, db, dashboardQuery)

	var refreshing sync.WaitGroup
	t.Cleanup(refreshing.Wait)
	running, stop := context.WithCancel(t.Context())
	t.Cleanup(stop)
	refreshing.Go(func() {
		for {
			select {
			case <-running.Done():
				return
			case <-time.After(time.Second):
			}
			if _, err := db.Exec(dashboardQuery); err != nil {
				t.Errorf("refresh the dashboard: %v", err)
				return
			}
		}
	})
}
