package eventlog_test

import (
	"context"
	"fmt"
	"os"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// yearSimulation is the work of a module in the year that the test goes through.
type yearSimulation struct {
	module
	orders int         // a day
	days   []time.Time // when each began
}

const (
	yearDays   = 364
	monthDays  = 28
	keptDays   = 7  // events and receipts
	ordersDays = 56 // the module's own rows
)

// TestYear simulates a year of a module. Each day the module takes orders and publishes them, its events are delivered and handled,
// and expired events and old orders are deleted. Every quarter all orders are replaced. The module must use no more disk and memory at
// the end than early in the year.
func TestYear(t *testing.T) {
	testenv.Deep(t)
	dir := t.TempDir()
	y := yearSimulation{module: newModule(t, "order", dir), orders: 100}
	if testenv.Proving() {
		y.orders = 500
	} else if testenv.Race {
		y.orders = 10
	}
	require.NoError(t, y.db.Open(t.Context()))
	var first, last state
	for day := range yearDays {
		y.day(t, day)
		if (day+1)%monthDays != 0 {
			continue
		}
		last = y.restart(t, dir)
		t.Logf("month %2d: %s", (day+1)/monthDays, last)
		if day+1 == 3*monthDays { // the first day on which the stored data has its full size
			first = last
		}
	}
	require.NoError(t, y.db.Close(t.Context()))
	const slack = 16 << 20 // what a file keeps free
	require.Less(t, last.file, first.file*5/4+slack)
	require.LessOrEqual(t, last.journal, int64(32<<20))
	require.Less(t, last.memory, first.memory*5/4+slack)
}

// day goes through one day.
func (y *yearSimulation) day(t *testing.T, day int) {
	t.Helper()
	ctx := t.Context()
	y.days = append(y.days, time.Now())
	var mu sync.Mutex
	var done []model.Outcome
	var working sync.WaitGroup
	for clerk := range orderWriters {
		working.Go(func() {
			for n := clerk; n < y.orders; n += orderWriters {
				e := order(created, n)
				e.Data = make([]byte, 500)
				err := y.write(ctx, func(ctx context.Context) error {
					if err := y.exec(ctx, `INSERT INTO orders VALUES ($1)`, fmt.Sprintf("%03d-%08d-%0200d", day, n, n)); err != nil {
						return err
					}
					return y.Append(ctx, e, []string{mailer}, func(ds []model.Delivery) {
						mu.Lock()
						defer mu.Unlock()
						done = append(done, model.Outcome{ID: ds[0].ID, State: model.Delivered})
					})
				})
				require.NoError(t, err)
				_, err = y.HandleOne(ctx, model.Receipt{Subscriber: counter, Event: e.ID}, func(context.Context) error { return nil })
				require.NoError(t, err)
			}
		})
	}
	working.Wait()
	require.NoError(t, y.SaveOutcomes(ctx, done))
	if day >= keptDays {
		before := y.days[day-keptDays]
		for _, forget := range []func(context.Context, time.Time, int) (int, error){y.Forget, y.ForgetReceipts} {
			for n := 500; n == 500; {
				var err error
				n, err = forget(ctx, before, 500)
				require.NoError(t, err)
			}
		}
	}
	oldest := day - ordersDays
	if (day+1)%(yearDays/4) == 0 {
		oldest = day
	}
	before := fmt.Sprintf("%03d", max(oldest, 0))
	for y.count(t, ctx, `SELECT EXISTS (SELECT 1 FROM orders WHERE id < $1)`, before) > 0 { // in batches, because other writers wait
		require.NoError(t, y.exec(ctx, `DELETE FROM orders WHERE id IN (SELECT id FROM orders WHERE id < $1 LIMIT 1000)`, before))
	}
}

// orderWriters is the number of goroutines that take orders.
const orderWriters = 16

// state is a module's resource usage at the end of a month.
type state struct {
	file, journal, memory int64
	start                 time.Duration
}

func (s state) String() string {
	return fmt.Sprintf("file %d MiB, journal %d MiB, memory %d MiB, start in %s", s.file>>20, s.journal>>20, s.memory>>20, s.start)
}

// restart measures the module's resource usage, and restarts it.
func (y *yearSimulation) restart(t *testing.T, dir string) state {
	t.Helper()
	stats := y.db.Stats()
	s := state{file: stats.File, journal: stats.Journal, memory: resident(t)}
	require.NoError(t, y.db.Close(t.Context()))
	y.module = newModule(t, "order", dir)
	began := time.Now()
	require.NoError(t, y.db.Open(t.Context()))
	s.start = time.Since(began).Round(time.Millisecond)
	return s
}

// resident returns the memory of this process, including SQLite's own, or 0 if the system does not report it.
func resident(t *testing.T) int64 {
	t.Helper()
	debug.FreeOSMemory() // garbage would count otherwise, and how much there is depends on the tests that ran before
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	var all, here int64
	_, err = fmt.Sscan(string(text), &all, &here)
	require.NoError(t, err)
	return here * int64(os.Getpagesize())
}
