package eventlog_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// postgresParams returns the parameters for a module in a new PostgreSQL database.
func postgresParams(t testing.TB, name string) moduledb.Params {
	t.Helper()
	return databaseParams(t, name, postgrestest.Database(t))
}

func databaseParams(t testing.TB, name, address string) moduledb.Params {
	t.Helper()
	database, err := postgres.Parse(address)
	require.NoError(t, err)
	_, err = postgres.Prepare(t.Context(), database, database, []string{name})
	require.NoError(t, err)
	return moduledb.Params{Module: name, Migrations: schema, Log: slog.New(slog.DiscardHandler), Server: &moduledb.Server{Database: database}}
}

// startCountingServer starts a server that counts the pages of statements. Parallel tests must not share it, because one's migrations
// can empty the catalog caches of the other's connections, whose statements then read more pages.
func startCountingServer(t testing.TB) *postgrestest.Server {
	t.Helper()
	return postgrestest.Start(t, "shared_preload_libraries=pg_stat_statements", "autovacuum=off")
}

// oneConnectionParams is databaseParams for a test that counts pages. The server adds its catalog lookups to a statement's pages, which
// are about 100 on a new connection. A larger pool would open one whenever a statement coincides with a renewal of the node's lease.
func oneConnectionParams(t testing.TB, name, address string) moduledb.Params {
	t.Helper()
	p := databaseParams(t, name, address)
	p.Server.Database = p.Server.Database.WithConnections(1)
	return p
}

// counted is the event of the relay's tests: the nth of its key.
type counted struct{ Key string }

var wasCounted = contract.Topic[counted]{Name: "order.counted", Schema: 1,
	Key: func(c counted) string { return c.Key }, Version: func(counted) int64 { return 1 }}

// subscriberSide receives the events. It handles each once, and records their order.
type subscriberSide struct {
	mu      sync.Mutex
	handled map[string]bool
	// last has the latest version of each key, and came has the arrival time of each event by "key/version".
	last  map[string]int64
	came  map[string]time.Time
	twice int
	wrong []string
}

func (s *subscriberSide) Publish(_ string, messages ...*message.Message) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range messages {
		id, key := m.UUID, m.Metadata["subject"]
		var version int64
		_, _ = fmt.Sscan(m.Metadata["keyversion"], &version)
		if s.handled[id] {
			s.twice++
			continue
		}
		s.handled[id] = true
		if version != s.last[key]+1 {
			s.wrong = append(s.wrong, fmt.Sprintf("%s: %d after %d", key, version, s.last[key]))
		}
		s.last[key] = version
		s.came[fmt.Sprint(key, "/", version)] = time.Now()
	}
	return nil
}

func newSubscriberSide() *subscriberSide {
	return &subscriberSide{handled: make(map[string]bool), last: make(map[string]int64), came: make(map[string]time.Time)}
}

func (s *subscriberSide) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.handled)
}

// relay is one node with the module.
type relay struct {
	module
	out *delivery.Outbox
}

func startRelay(t *testing.T, p moduledb.Params, to sender, moreTopics ...contract.AnyTopic) relay {
	t.Helper()
	p.Dir = t.TempDir()
	r := openRelay(t.Context(), t, p, to, moreTopics...)
	t.Cleanup(func() { require.NoError(t, r.db.Close(context.WithoutCancel(t.Context()))) })
	t.Cleanup(r.out.Stop)
	return r
}

func openRelay(ctx context.Context, t require.TestingT, p moduledb.Params, to sender, moreTopics ...contract.AnyTopic) relay {
	r, topics := relay{module: moduleWith(t, p)}, append([]contract.AnyTopic{wasCounted}, moreTopics...)
	metrics, err := delivery.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	r.out, err = delivery.NewOutbox(delivery.OutboxParams{
		Module: "order", Topics: topics, Ports: r.Ports(), Publisher: publishOnly{to}, Metrics: metrics,
		Subscribers: []contract.Subscriber{{Name: counter, Topics: topics}},
		Settings:    model.Settings{Timeout: time.Second, Keep: time.Hour, MaxBacklog: 1_000_000}, Free: r.db.Free,
		Log: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	require.NoError(t, r.db.Open(ctx))
	require.NoError(t, r.out.Start(ctx))
	return r
}

// count publishes the next event of a key, in a transaction that stays open for a while.
func (r relay) count(ctx context.Context, key string, open time.Duration) error {
	_, err := r.countWhile(ctx, key, func(db sqlconn.DBTX) error {
		if open == 0 {
			return nil
		}
		_, err := db.ExecContext(ctx, "SELECT pg_sleep($1)", open.Seconds())
		return err
	})
	return err
}

// countWhile publishes the next event of a key, and returns its number. The transaction stays open until hold returns.
func (r relay) countWhile(ctx context.Context, key string, hold func(sqlconn.DBTX) error) (n int64, err error) {
	err = r.sql.Write(ctx, func(ctx context.Context, db sqlconn.DBTX) (err error) {
		if n, err = r.countIn(ctx, db, key); err != nil {
			return err
		}
		return hold(db)
	})
	return n, err
}

// countIn publishes the next event of a key in a transaction.
func (r relay) countIn(ctx context.Context, db sqlconn.DBTX, key string) (n int64, err error) {
	err = db.QueryRowContext(ctx, `INSERT INTO counters (key, n) VALUES ($1, 1)
		ON CONFLICT (key) DO UPDATE SET n = counters.n + 1 RETURNING n`, key).Scan(&n)
	if err != nil {
		return 0, err
	}
	fact := wasCounted.Fact(counted{key})
	fact.Version = n
	return n, r.out.Publish(ctx, fact)
}

// TestRelaysShareALog starts and stops relays while all nodes publish, some in long transactions. Every event must arrive, in order
// within its key.
func TestRelaysShareALog(t *testing.T) {
	testenv.Concurrent(t)
	t.Parallel()
	p := postgresParams(t, "order")
	side := newSubscriberSide()
	nodes := []relay{startRelay(t, p, side), startRelay(t, p, side), startRelay(t, p, side)}
	require.NoError(t, nodes[0].exec(t.Context(), "CREATE TABLE counters (key text PRIMARY KEY, n bigint NOT NULL)"))

	const writers, each, keys = 6, 60, 20
	random := rand.New(rand.NewPCG(1, 2))
	plans := make([][]time.Duration, writers)
	for w := range plans {
		for range each {
			open := time.Duration(0)
			if random.IntN(20) == 0 {
				open = time.Duration(random.IntN(300)) * time.Millisecond
			}
			plans[w] = append(plans[w], open)
		}
	}
	var writing sync.WaitGroup
	for w, plan := range plans {
		writing.Go(func() {
			for i, open := range plan {
				if err := nodes[w%len(nodes)].count(t.Context(), fmt.Sprint("key-", (w*7+i)%keys), open); err != nil {
					t.Error(err)
				}
				if w == 0 && i == each/2 {
					nodes[2].out.Stop() // the node still publishes, but no longer delivers
				}
			}
		})
	}
	writing.Wait()
	require.Eventually(t, func() bool { return side.count() == writers*each }, 20*time.Second, 10*time.Millisecond, "%d of %d arrived", side.count(), writers*each)
	require.Empty(t, side.wrong)
	t.Logf("%d events of %d keys, %d handed over twice", side.count(), keys, side.twice)
	require.Eventually(t, func() bool {
		return nodes[0].module.count(t, t.Context(), "SELECT count(*) FROM deliveries") == 0
	}, time.Minute, 10*time.Millisecond)
}

// countingProxy forwards connections to PostgreSQL, and counts the client's messages. Each message is one round trip.
type countingProxy struct {
	net.Listener
	spoken atomic.Int64
	// breaks is the number of the message at which the connection is cut, or 0. The cut comes before the request or before its
	// response.
	breaks atomic.Int64
	before bool
}

func startCountingProxy(t *testing.T, to string) *countingProxy {
	t.Helper()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	c := &countingProxy{Listener: ln}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return
			}
			server, err := new(net.Dialer).DialContext(context.Background(), "tcp", to)
			if err != nil {
				t.Error(err)
				return
			}
			broken := make(chan struct{})
			running.Go(func() {
				defer func() { _ = client.Close() }()
				buffer := make([]byte, 64<<10)
				for {
					n, err := server.Read(buffer)
					select {
					case <-broken: // the response to this message is lost
						_ = server.Close()
						return
					default:
					}
					if _, written := client.Write(buffer[:n]); err != nil || written != nil {
						return
					}
				}
			})
			running.Go(func() {
				buffer := make([]byte, 64<<10)
				for {
					n, err := client.Read(buffer)
					if n > 0 {
						if c.spoken.Add(1) == c.breaks.Load() {
							close(broken)
							if c.before {
								_ = server.Close()
								return
							}
						}
						_, err = server.Write(buffer[:n])
					}
					if err != nil {
						_ = server.Close()
						return
					}
				}
			})
		}
	})
	t.Cleanup(func() { _ = ln.Close(); running.Wait() })
	return c
}

// behindProxy opens a module whose only writing connection goes through a proxy. It returns a function that places an order with a
// stored response and an event, as the module order does.
func behindProxy(t *testing.T) (m module, proxy *countingProxy, place func(n int)) {
	t.Helper()
	address, err := url.Parse(postgrestest.Database(t))
	require.NoError(t, err)
	proxy = startCountingProxy(t, address.Host)
	address.Host = proxy.Addr().String()
	p := databaseParams(t, "order", address.String())
	p.Dir, p.Server.Writers = t.TempDir(), 1
	m = moduleWith(t, p)
	require.NoError(t, m.db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, m.db.Close(context.WithoutCancel(t.Context()))) })
	return m, proxy, func(n int) {
		require.NoError(t, m.write(t.Context(), func(ctx context.Context) error {
			for _, what := range []string{"order", "answer"} {
				if err := m.exec(ctx, "INSERT INTO orders (id) VALUES ($1)", fmt.Sprint(what, n)); err != nil {
					return err
				}
			}
			return m.Append(ctx, order(created, n), []string{mailer, counter}, func([]model.Delivery) {})
		}))
	}
}

// TestOrderTakesThreeRoundTrips checks that BEGIN is sent with the first statement, and the event with the commit.
func TestOrderTakesThreeRoundTrips(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	_, proxy, place := behindProxy(t)
	place(1) // the driver prepares the statements
	before := proxy.spoken.Load()
	place(2)
	require.Equal(t, int64(3), proxy.spoken.Load()-before)
}

// TestSharedInboxHasOneIdentity sends a reconciliation request to two nodes that share a subscriber's database. Both must appear as
// the same inbox.
func TestSharedInboxHasOneIdentity(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := postgresParams(t, "billing")
	var replies [2]model.ReconcileResponse
	for i := range replies {
		p.Dir = t.TempDir()
		f := &modulePair{billing: moduleWith(t, p), local: bus.NewLocal()}
		var err error
		f.metrics, err = delivery.NewMetrics(prometheus.NewRegistry())
		require.NoError(t, err)
		require.NoError(t, f.billing.db.Open(t.Context()))
		t.Cleanup(func() { require.NoError(t, f.billing.db.Close(context.WithoutCancel(t.Context()))) })
		f.startConsumer(t)
		t.Cleanup(f.in.Stop)
		replies[i], err = f.local.Query(t.Context(), bills.Name, model.ReconcileRequest{})
		require.NoError(t, err)
	}
	require.NotEmpty(t, replies[0].Run)
	require.Equal(t, replies[0], replies[1])
}

// TestConnectionLostWithTheCommit cuts the connection at the commit. The order must exist exactly once, and its caller must get no
// error.
func TestConnectionLostWithTheCommit(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, before := range map[string]bool{"before the server had it": true, "with the answer": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, proxy, place := behindProxy(t)
			place(1)
			proxy.before = before
			proxy.breaks.Store(proxy.spoken.Load() + 3)
			place(2)
			place(3)
			require.Equal(t, 6, m.count(t, t.Context(), "SELECT count(*) FROM orders"))
			require.Equal(t, 3, m.count(t, t.Context(), "SELECT count(*) FROM events"))
			require.Equal(t, 6, m.count(t, t.Context(), "SELECT count(*) FROM deliveries"))
		})
	}
}
