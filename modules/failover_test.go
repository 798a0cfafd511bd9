package modules_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"
	"uuid"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/relay"
	"holon/transport/runtime/testkit/testenv"
)

// tillSale gets a new ID whenever its transaction runs. So the event of a lost commit differs from that of the repeated request.
type tillSale struct{ ID string }

var wasRungUp = contract.Topic[tillSale]{Name: "till.sold", Schema: 1, Key: func(s tillSale) string { return s.ID }}

// saleCounter is a module that records each sale twice: with a handler in its database, and with a job outside of it.
type saleCounter struct {
	db *sql.DB
	// charged has the ID of each sale whose job has run.
	charged sync.Map
}

// module returns the module. Its handler calls beforeInsert in its transaction.
func (c *saleCounter) module(name string, beforeInsert func()) modules.Module {
	tables := fstest.MapFS{"migrations/1_counted.sql": {Data: []byte("-- +goose Up\nCREATE TABLE counted (id text NOT NULL);")}}
	return modules.New(contract.Contract{Module: name, Major: 1}, modules.Database(tables), fx.Populate(&c.db),
		modules.On(wasRungUp, func(ctx context.Context, s tillSale) error {
			beforeInsert()
			return storage.ExecOne(ctx, c.db, nil, `INSERT INTO counted VALUES ($1)`, s.ID)
		}),
		modules.Job(wasRungUp, func(_ context.Context, s tillSale) error {
			c.charged.Store(s.ID, true)
			return nil
		}))
}

// effects returns the IDs of the sales that the handler and the job have recorded.
func (c *saleCounter) effects(t *testing.T) (handled, charged []string) {
	for id := range c.charged.Range {
		charged = append(charged, id.(string))
	}
	rows, err := c.db.QueryContext(t.Context(), `SELECT id FROM counted`)
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		var id string
		require.NoError(t, rows.Scan(&id))
		handled = append(handled, id)
	}
	require.NoError(t, rows.Err())
	return handled, charged
}

// failoverShop is a node whose module till publishes sales on a pair of servers. The subscriber near is on the same servers. The subscriber
// far is on SQLite, so it can commit while the standby is down.
type failoverShop struct {
	host      *kernel.Host
	outbox    *events.Outbox
	replies   *idempotency.Store
	near, far saleCounter
	// outage is locked while the standby is down. The handler of near waits for it, like one that is slow.
	outage sync.RWMutex
}

func startFailoverShop(t *testing.T, address string) *failoverShop {
	s, dir := new(failoverShop), t.TempDir()
	database, err := postgres.Parse(address)
	require.NoError(t, err)
	all := []modules.Module{
		modules.New(contract.Contract{Module: "till", Major: 1, Topics: []contract.AnyTopic{wasRungUp}},
			modules.Database(nil), fx.Populate(&s.outbox, &s.replies)),
		s.near.module("near", func() {
			s.outage.RLock()
			defer s.outage.RUnlock()
		}),
		s.far.module("far", func() {}),
	}
	node := modules.Node{Name: "n1", Boot: "boot", DataDir: dir, Dir: dir, Server: func(module string) *moduledb.Server {
		if module == "far" {
			return nil
		}
		return &moduledb.Server{Database: database}
	}}
	p := kernel.Placement{All: kernel.OpenAll(all...), Placed: kernel.Names(kernel.OpenAll(all...)), Delivery: model.DefaultSettings()}
	p.Delivery.MinFree = 0
	require.NoError(t, p.Wire(slog.New(slog.DiscardHandler), wiring.Populate(&s.host), wiring.ExportValues(node),
		wiring.Export(func() prometheus.Registerer { return prometheus.NewRegistry() })))
	t.Cleanup(func() { require.NoError(t, s.host.StopModules(context.WithoutCancel(t.Context()), p.Placed...)) })
	require.NoError(t, s.host.StartModules(t.Context(), p.Placed...))
	return s
}

func (s *failoverShop) sell(ctx context.Context, key string) (id string, err error) {
	id, _, err = idempotency.Do(ctx, s.replies, "till.sell", contract.Once{Key: key}, func(ctx context.Context) (string, error) {
		id := uuid.New().String()
		return id, s.outbox.Publish(ctx, wasRungUp.Fact(tillSale{id}))
	})
	return id, err
}

// sellAll repeats each key until it succeeds, and waits for all deliveries. It returns the IDs of the sales.
func (s *failoverShop) sellAll(t *testing.T, keys ...string) (ids []string) {
	for _, key := range keys {
		require.Eventually(t, func() bool {
			id, err := s.sell(t.Context(), key)
			if err == nil {
				ids = append(ids, id)
			}
			return err == nil
		}, time.Minute, 20*time.Millisecond)
	}
	require.Eventually(t, func() bool {
		backlog, err := s.host.Events().Backlog(t.Context())
		return err == nil && !slices.ContainsFunc(backlog, func(b delivery.ModuleBacklog) bool { return b.Open > 0 })
	}, time.Minute, 20*time.Millisecond)
	return ids
}

// keepRelaysPolling imitates a slow publisher, which has taken the id of a delivery. Once a heartbeat has seen that, the relays poll several
// times a second. Idle relays would poll only twice a minute while the standby is down.
func keepRelaysPolling(t *testing.T, address string) {
	db, err := sql.Open("pgx", address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() }) // the server is gone
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	t.Cleanup(func() { _ = tx.Rollback() })
	var lease time.Time
	var id int
	require.NoError(t, tx.QueryRowContext(t.Context(), `SELECT nextval('till.delivery_ids')`).Scan(&id))
	require.NoError(t, tx.QueryRowContext(t.Context(), `SELECT max(until) FROM till.relays`).Scan(&lease))
	require.Eventually(t, func() bool {
		var isRenewedTwice bool
		err := db.QueryRowContext(t.Context(), `SELECT max(until) > $1 FROM till.relays`, lease.Add(1500*time.Millisecond)).Scan(&isRenewedTwice)
		return err == nil && isRenewedTwice
	}, time.Minute, 20*time.Millisecond)
}

// TestLostCommitsHaveNoEffect makes four sales, and three more that the synchronous standby lacks. After its promotion, the clients repeat
// all seven requests. Each handler and each job must have recorded exactly the seven sales that the clients know.
func TestLostCommitsHaveNoEffect(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	for run := range 30 {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			pair := postgrestest.StartPair(t)
			s := startFailoverShop(t, pair.Database)
			keys := strings.Split("abcdefg", "")
			s.sellAll(t, keys[:4]...)
			keepRelaysPolling(t, pair.Database)
			s.loseCommits(t, pair, keys[4:])

			sold := s.sellAll(t, keys...)
			nearHandled, nearCharged := s.near.effects(t)
			farHandled, farCharged := s.far.effects(t)
			t.Logf("%d sales; near has handled %d and charged %d; far has handled %d and charged %d",
				len(sold), len(nearHandled), len(nearCharged), len(farHandled), len(farCharged))
			for _, recorded := range [][]string{nearHandled, nearCharged, farHandled, farCharged} {
				require.ElementsMatch(t, sold, recorded)
			}
		})
	}
}

// loseCommits makes sales without the standby, lets the relays meet their events, and then promotes the standby.
func (s *failoverShop) loseCommits(t *testing.T, pair *postgrestest.Pair, keys []string) {
	s.outage.Lock()
	defer s.outage.Unlock()
	require.NoError(t, pair.Standby.Kill())
	stop := pair.CancelWaits(t)
	defer stop()
	before, _ := s.far.effects(t)
	for _, key := range slices.Concat(keys, keys) {
		_, err := s.sell(t.Context(), key)
		require.Error(t, err, "neither a request nor its repeat is confirmed")
	}
	require.Eventually(t, func() bool {
		handled, charged := s.far.effects(t)
		hasDeliveredAll := min(len(handled), len(charged)) == len(before)+len(keys)
		isWaiting := func(r relay.RelayState) bool { return strings.Contains(r.Reason, "wait for the synchronous standby") }
		return hasDeliveredAll || !slices.ContainsFunc(s.host.Events().RelayStates(), func(r relay.RelayState) bool { return !isWaiting(r) })
	}, time.Minute, 20*time.Millisecond)
	pair.FailOver(t)
}
