package eventlog_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/sqlconn"
	"holon/transport/runtime/testkit/testenv"
)

// TestSlowTransactionsDoNotBlockDelivery keeps the transactions of several writers open. One more ends only when the events of all
// others have arrived. No event may be skipped.
func TestSlowTransactionsDoNotBlockDelivery(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	writers, each, open, longest := 12, 5, 200*time.Millisecond, time.Duration(0)
	if testenv.Proving() {
		writers, each, open, longest = 50, 30, 2*time.Second, 30*time.Second
	}
	p := postgresParams(t, "order")
	p.Server.Writers = writers/3 + 2
	side := newSubscriberSide()
	nodes := []relay{startRelay(t, p, side), startRelay(t, p, side), startRelay(t, p, side)}
	require.NoError(t, nodes[0].exec(t.Context(), "CREATE TABLE counters (key text PRIMARY KEY, n bigint NOT NULL)"))

	var mu sync.Mutex
	committed := make(map[string]time.Time)
	var writing, slowest sync.WaitGroup
	came, began := make(chan struct{}), time.Now()
	slowest.Go(func() {
		_, err := nodes[0].countWhile(t.Context(), "slowest", func(db sqlconn.DBTX) error {
			for {
				if _, err := db.ExecContext(t.Context(), "SELECT pg_sleep(0.1)"); err != nil {
					return err
				}
				select {
				case <-came:
					if time.Since(began) > longest {
						return nil
					}
				default:
				}
			}
		})
		if err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(slowest.Wait)
	for w := range writers {
		random := rand.New(rand.NewPCG(uint64(w), 1))
		writing.Go(func() {
			for range each {
				key := fmt.Sprint("key-", w)
				n, err := nodes[w%len(nodes)].countWhile(t.Context(), key, func(db sqlconn.DBTX) error {
					_, err := db.ExecContext(t.Context(), "SELECT pg_sleep($1)", random.Float64()*open.Seconds())
					return err
				})
				if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				committed[fmt.Sprint(key, "/", n)] = time.Now()
				mu.Unlock()
			}
		})
	}
	writing.Wait()
	require.Eventually(t, func() bool { return side.count() == writers*each }, 20*time.Second, 5*time.Millisecond, "they wait for the slowest")
	close(came)
	slowest.Wait()
	require.Eventually(t, func() bool { return side.count() == writers*each+1 }, 20*time.Second, 5*time.Millisecond, "the slowest was passed by")
	require.Empty(t, side.wrong)
	var lags []time.Duration
	for event, at := range committed {
		lags = append(lags, side.came[event].Sub(at))
	}
	slices.Sort(lags)
	t.Logf("%d events came %s after their commits, 99 of 100 within %s, all within %s; another transaction was open for %s",
		len(lags), lags[len(lags)/2], lags[len(lags)*99/100], lags[len(lags)-1], time.Since(began).Round(time.Second))
}
