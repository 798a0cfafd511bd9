package eventlog_test

// Unless a module declares shared commits, each handler has its own transaction, also during a backlog.

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/work/replies"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// openLedger uses READ COMMITTED, where no conflict gives a function a reason to run again.
func openLedger(t *testing.T, engine bankEngine) relayedBackend {
	return engine.open(t, bankOptions{schema: engine.ledgerSchema(), level: sql.LevelReadCommitted})
}

func TestHandlerSeesEarlierEventsOverHTTP(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, allEngines, func(t *testing.T, engine bankEngine) {
		bank := engine.open(t, bankOptions{schema: engine.ledgerSchema()})
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var balance int
			if err := bank.db.QueryRowContext(r.Context(), selectBalance).Scan(&balance); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			fmt.Fprintln(w, balance)
		}))
		defer server.Close()

		result := bank.handleBacklog(t, backlogShape{events: 180, keys: 1}, func(ctx context.Context, _ int) error {
			balance, err := fetchBalance(ctx, server)
			if err != nil {
				return err
			}
			return bank.exec(ctx, setBalance, balance+1)
		})
		require.NoError(t, result.err())
		require.Equal(t, 180, bank.queryInt(t, selectBalance))
	})
}

func fetchBalance(ctx context.Context, server *httptest.Server) (balance int, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, server.URL, http.NoBody)
	if err != nil {
		return 0, err
	}
	response, err := server.Client().Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	_, err = fmt.Fscanln(response.Body, &balance)
	return balance, err
}

// On SQLite, a write outside the handler's transaction would wait for the handler. So this test and the next need PostgreSQL.
func TestHandlerWritesOnceThroughAnotherPool(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, serverEngines, func(t *testing.T, engine bankEngine) {
		bank := openLedger(t, engine)
		result := bank.handleBacklog(t, backlogShape{events: 180, keys: 1}, func(ctx context.Context, _ int) error {
			_, err := bank.plain.ExecContext(ctx, incrementBalance)
			return err
		})
		require.NoError(t, result.err())
		require.Equal(t, 180, bank.queryInt(t, selectBalance))
	})
}

func TestHandlerWritesOnceWithoutItsContext(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, serverEngines, func(t *testing.T, engine bankEngine) {
		bank := openLedger(t, engine)
		result := bank.handleBacklog(t, backlogShape{events: 180, keys: 1}, func(ctx context.Context, event int) error {
			if event%10 == 9 {
				return bank.exec(t.Context(), insertEntry, event)
			}
			return bank.exec(ctx, incrementBalance)
		})
		require.NoError(t, result.err())
		require.Equal(t, 18, bank.queryInt(t, countEntries))
	})
}

func TestHandlersRunOnceBesideADefaultTime(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, allEngines, func(t *testing.T, engine bankEngine) {
		bank := openLedger(t, engine)
		result := bank.handleBacklog(t, backlogShape{events: 40, keys: 40}, func(ctx context.Context, event int) error {
			if event == 30 {
				return bank.exec(ctx, insertDatedEntry, event)
			}
			return bank.exec(ctx, insertEntry, event)
		})
		require.NoError(t, result.err())
		require.Equal(t, 40, result.successfulRuns())
		require.Equal(t, 40, bank.queryInt(t, countEntries))
	})
}

// A handler that skips the writes that it remembers would lose a row if its successful run were rolled back.
func TestHandlerMayRememberItsWrites(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, allEngines, func(t *testing.T, engine bankEngine) {
		bank := openLedger(t, engine)
		var written sync.Map
		result := bank.handleBacklog(t, backlogShape{events: 40, keys: 40}, func(ctx context.Context, event int) error {
			if _, isWritten := written.LoadOrStore(event, true); isWritten {
				return nil
			}
			return bank.exec(ctx, insertDatedEntry, event)
		})
		require.NoError(t, result.err())
		require.Equal(t, 40, bank.queryInt(t, countEntries))
	})
}

func TestHandlerDoesNotActAfterARefusedDebit(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, allEngines, func(t *testing.T, engine bankEngine) {
		bank := openLedger(t, engine)
		for id := 1; id <= 40; id++ {
			require.NoError(t, bank.exec(t.Context(), `INSERT INTO balances (id, balance) VALUES ($1, $2)`, id, id%2))
		}
		var shipments atomic.Int64
		result := bank.handleBacklog(t, backlogShape{events: 40, keys: 40}, func(ctx context.Context, event int) error {
			if err := bank.exec(ctx, `UPDATE balances SET balance = balance - 1 WHERE id = $1`, event+1); err != nil {
				return err
			}
			shipments.Add(1)
			return nil
		})
		require.ErrorIs(t, result.err(), errEventRejected)
		require.EqualValues(t, 20, shipments.Load())
		require.Zero(t, bank.queryInt(t, `SELECT max(balance) FROM balances`))
	})
}

func TestHandlersRunOnceBesideAFailure(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, allEngines, func(t *testing.T, engine bankEngine) {
		const failingEvent = 30
		bank := openLedger(t, engine)
		for _, keys := range []int{40, 1} {
			require.NoError(t, bank.exec(t.Context(), `DELETE FROM entries`))
			result := bank.handleBacklog(t, backlogShape{events: 40, keys: keys}, func(ctx context.Context, event int) error {
				var stored int
				if err := bank.db.QueryRowContext(ctx, insertEntry+` RETURNING event`, event).Scan(&stored); err != nil {
					return err
				}
				if stored == failingEvent {
					return errDeclined
				}
				return nil
			})
			require.ErrorIs(t, result.errs[failingEvent], errEventRejected)
			require.Equal(t, 39, result.successfulRuns(), "with %d keys", keys)
			require.Equal(t, 39, bank.queryInt(t, countEntries), "with %d keys", keys)
		}
	})
}

func TestIdempotentFunctionsRunOnceBesideAFailure(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, allEngines, func(t *testing.T, engine bankEngine) {
		const requests, failingRequest = 16, 8
		bank := openLedger(t, engine)
		// On SQLite, the requests queue behind this transaction, and then reach the writer together.
		blocker, err := bank.db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		defer blocker.Rollback()
		_, err = blocker.ExecContext(t.Context(), incrementBalance)
		require.NoError(t, err)

		result := backlogResult{runs: make([]int, requests), errs: make([]error, requests)}
		var clients sync.WaitGroup
		for request := range requests {
			change := func(ctx context.Context) (int, error) {
				result.runs[request]++
				if err := bank.exec(ctx, insertEntry, request); err != nil {
					return 0, err
				}
				if request == failingRequest {
					return 0, errDeclined
				}
				return request, nil
			}
			clients.Go(func() {
				_, _, result.errs[request] = replies.Do(t.Context(), bank.replies, "bank.enter", contract.Once{Key: strconv.Itoa(request)}, change)
			})
		}
		if engine == sqliteEngine {
			require.Eventually(t, func() bool { return bank.store.Stats().Queued >= requests }, time.Minute, time.Millisecond)
		}
		require.NoError(t, blocker.Commit())
		clients.Wait()

		require.ErrorIs(t, result.errs[failingRequest], errDeclined)
		require.Equal(t, requests-1, result.successfulRuns())
		require.Equal(t, requests-1, bank.queryInt(t, countEntries))
	})
}

// A transfer locks its rows in ascending order, while the events name the rows in descending order. A handler that waits for the
// transfer must not hold the rows of other handlers. After a deadlock, the transfer would fail or a handler would run again.
func TestOneRowHandlersDoNotDeadlockWithATransfer(t *testing.T) {
	testenv.Slow(t)
	onEngines(t, serverEngines, func(t *testing.T, engine bankEngine) {
		const rows = 20
		const credit = `UPDATE balances SET balance = balance + 1 WHERE id = $1`
		ctx := t.Context()
		bank := openLedger(t, engine)
		require.NoError(t, bank.exec(ctx, `INSERT INTO balances (id, balance) SELECT generate_series(1, $1::int), 0`, rows))
		transfer, err := bank.plain.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
		require.NoError(t, err)
		defer transfer.Rollback()
		var transferPID int
		require.NoError(t, transfer.QueryRowContext(ctx, credit+` RETURNING pg_backend_pid()`, 1).Scan(&transferPID))

		done := make(chan backlogResult, 1)
		go func() {
			done <- bank.handleBacklog(t, backlogShape{events: rows, keys: rows}, func(ctx context.Context, event int) error {
				return bank.exec(ctx, credit, rows-event)
			})
		}()
		require.Eventually(t, func() bool {
			var waiters int
			err := bank.plain.QueryRowContext(ctx, `SELECT count(*) FROM pg_stat_activity WHERE $1 = ANY (pg_blocking_pids(pid))`, transferPID).Scan(&waiters)
			return err == nil && waiters > 0
		}, time.Minute, 10*time.Millisecond)
		for id := 2; id <= rows; id++ {
			_, err := transfer.ExecContext(ctx, credit, id)
			require.NoError(t, err)
		}
		require.NoError(t, transfer.Commit())

		result := <-done
		require.NoError(t, result.err())
		require.Equal(t, rows, result.successfulRuns())
		require.Equal(t, rows, bank.queryInt(t, `SELECT count(*) FROM balances WHERE balance = 2`))
	})
}
