package bench

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestMeasurementCounts runs short measurements, and checks the counts that do not depend on the machine's speed.
func TestMeasurementCounts(t *testing.T) {
	testenv.Deep(t)
	const brief = 200 * time.Millisecond
	pg, cfg := startPostgres(t), systemConfig{nodes: 1, users: 50, newRoute: delayedRoute}

	t.Run("peer", func(t *testing.T) {
		t.Parallel()
		checkPeer(t, startPeer(t, pg, cfg))
	})
	t.Run("files", func(t *testing.T) {
		t.Parallel()
		require.Positive(t, measureOrders(t, startHolonOnSQLite(t, cfg.users), brief)["orders/s"])
	})
	// PostgreSQL counts the statements of all its databases together, so these subtests cannot run in parallel.
	t.Run("peer's orders", func(t *testing.T) {
		s := startPeer(t, pg, cfg)
		f := measureOrders(t, s, brief)
		require.InDelta(t, s.numberQuery(t, "SELECT count(*) FROM orders")(), s.countEffects(), 0)
		// The six statements are BEGIN, the idempotency key, the order, the job, COMMIT and the job's update. River adds a few for
		// each batch.
		require.GreaterOrEqual(t, f["statements/order"], 6.0)
		require.GreaterOrEqual(t, f["round-trips/order"], 6.0)
	})
	t.Run("peer's usual orders", func(t *testing.T) {
		f := shopOrders(randomShopID).measure(t, usualPeer.start(t, pg, cfg), brief)
		// The request has eight statements, and its job has five. River adds a few for each batch.
		require.GreaterOrEqual(t, f["statements/order"], 13.0)
		require.Zero(t, f["conflicts/order"])
		require.Zero(t, f["failed"])
	})
	t.Run("holon's usual orders", func(t *testing.T) {
		f := shopOrders(randomShopID).measure(t, usualHolon().start(t, pg, cfg), brief)
		require.Contains(t, f, "retries/order")
	})
	t.Run("team's orders", func(t *testing.T) {
		s := startTeam(t, pg, cfg)
		f := measureOrders(t, s, brief)
		require.InDelta(t, s.numberQuery(t, "SELECT count(*) FROM shop.orders")(), s.countEffects(), 0)
		require.GreaterOrEqual(t, f["runs/event"], 1.0)
	})
	t.Run("holon's orders", func(t *testing.T) {
		s := startHolon(t, pg, cfg)
		f := measureOrders(t, s, brief)
		require.InDelta(t, s.numberQuery(t, `SELECT count(*) FROM "order".orders`)(), s.countEffects(), 0)
		require.Positive(t, f["round-trips/order"])
	})
}

// checkPeer checks that the comparison is fair: the peer program verifies tokens, honours idempotency keys and counts each order once.
// It also checks that checkSums detects wrong totals.
func checkPeer(t *testing.T, s *system) {
	driver := warmUp(t, s)
	once := func(send func(*client) error) error {
		return startLoad(t, s.nodes, forCount(1), func(c *client, _ int) error { return send(c) }).err()
	}
	ada, before := s.customers[0], s.countEffects()
	place := func(body string, want int) (id string) {
		var placed struct{ ID string }
		require.NoError(t, once(func(c *client) error {
			err := c.post("/orders", "Authorization: Bearer "+ada.token+"\r\nIdempotency-Key: 1\r\n", body, want)
			_ = json.Unmarshal(c.body.Bytes(), &placed) // an error response has no ID
			return err
		}))
		return placed.ID
	}

	first := place(orderBody, http.StatusCreated)
	require.NotEmpty(t, first)
	require.Equal(t, first, place(orderBody, http.StatusCreated), "a repeated request gets the first order")
	place(orderBody+" ", http.StatusUnprocessableEntity)
	require.ErrorContains(t, once(func(c *client) error {
		return c.getUser(customer{id: ada.id, token: ada.token[:len(ada.token)-4] + "AAAA"})
	}), "401")

	s.awaitNoPending(t)
	execute(t, s.db.DB, "INSERT INTO river_job (kind, args, max_attempts) SELECT kind, args, max_attempts FROM river_job")
	s.awaitNoPending(t)
	require.InDelta(t, before+1, s.countEffects(), 0, "a job that runs twice has one effect")

	require.ErrorContains(t, driver.checkSums(s.nodes[0]), "miscounted")
	driver.ordersByCustomer[0].Add(1)
	require.NoError(t, driver.checkSums(s.nodes[0]))
}
