package bench

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
)

// databaseRoute is how nodes reach a database: directly, through PgBouncer, or through a proxy that adds delay.
type databaseRoute struct {
	address string
	// link is the proxy that adds delay, or nil.
	link *postgrestest.Link
	// counts has the statements that have passed the link. It is nil without a link.
	counts *wireCounts
}

// routeFactory creates the route to a database.
type routeFactory func(t testing.TB, database string) databaseRoute

func loopbackRoute(_ testing.TB, database string) databaseRoute {
	return databaseRoute{address: database}
}

func pgBouncerRoute(t testing.TB, database string) databaseRoute {
	return databaseRoute{address: postgrestest.Pooler(t, database, "transaction")}
}

func delayedRoute(t testing.TB, database string) databaseRoute {
	link := postgrestest.StartLink(t, database, time.Millisecond)
	return databaseRoute{address: link.Address, link: link, counts: countOnWire(link)}
}

// probeDelay measures the delay that a link really adds, which on a busy machine is more than configured. It pings the database
// through the link and directly, 20 times a second. stop returns the difference of the medians in milliseconds, and the number of
// pings through the link.
func probeDelay(t testing.TB, link *postgrestest.Link, database string) (stop func() (delay, pings float64)) {
	var conns [2]*pgconn.PgConn
	for i, address := range []string{link.Address, database} {
		conn, err := pgconn.Connect(t.Context(), address)
		require.NoError(t, err)
		t.Cleanup(func() { conn.Close(context.Background()) })
		conns[i] = conn
	}
	var took [2][]float64
	var probing sync.WaitGroup
	running, end := context.WithCancel(t.Context())
	probing.Go(func() {
		for {
			for i, conn := range conns {
				began := time.Now()
				if err := conn.Ping(context.Background()); err != nil {
					t.Errorf("ping the database: %v", err)
				}
				took[i] = append(took[i], 1000*time.Since(began).Seconds())
			}
			select {
			case <-running.Done():
				return
			case <-time.After(50 * time.Millisecond):
			}
		}
	})
	t.Cleanup(func() { end(); probing.Wait() })
	return func() (float64, float64) {
		end()
		probing.Wait()
		return median(took[0]) - median(took[1]), float64(len(took[0]))
	}
}
