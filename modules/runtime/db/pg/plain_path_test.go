package pg_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// linkedFixture is a store with a usual schema, whose traffic passes a link.
type linkedFixture struct {
	postgresFixture
	link *postgrestest.Link
}

const usualSchema = `CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL DEFAULT 0, updated_at timestamptz DEFAULT now());
	CREATE TABLE changes (id bigserial, account int REFERENCES accounts, xid bigint DEFAULT txid_current());
	CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS
		'BEGIN NEW.updated_at = now(); INSERT INTO changes (account) VALUES (NEW.id); RETURN NEW; END';
	CREATE TRIGGER touch BEFORE UPDATE ON accounts FOR EACH ROW EXECUTE FUNCTION touch();
	INSERT INTO accounts (id) VALUES (1)`

const deposit = `UPDATE accounts SET balance = balance + 1 WHERE id = 1`

// TestPlainPath checks what writes cost without shared commits, and that the savings change no result.
func TestPlainPath(t *testing.T) {
	testenv.Concurrent(t)
	t.Parallel()
	for _, mode := range []string{"direct", "pooler"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			address := postgrestest.Database(t)
			plain, err := sql.Open("pgx", address)
			require.NoError(t, err)
			defer plain.Close()
			if mode == "pooler" {
				address = postgrestest.Pooler(t, address, "transaction")
			}
			link := postgrestest.StartLink(t, address, 0)
			h := linkedFixture{openPostgresFixture(t, storagetest.PostgresParams(t, link.Address), plain, sql.LevelDefault), link}
			storagetest.MustExec(t, t.Context(), h.SQL, usualSchema)
			for name, test := range map[string]func(*testing.T){
				"no needless cleaning": h.testCleaning, "lone write": h.testLoneWrite, "cancelled lone write": h.testCancelledLoneWrite,
				"lost response": h.testLostResponse, "busy row": h.testBusyRow, "chained handlers": h.testChain, "broken chain": h.testBrokenChain,
			} {
				t.Run(name, func(t *testing.T) {
					require.NoError(t, storagetest.TryAll(t.Context(), h.SQL, `UPDATE accounts SET balance = 0`, `DELETE FROM changes`, `DELETE FROM inbox`))
					test(t)
				})
			}
		})
	}
}

func (h linkedFixture) balance(t *testing.T) string {
	return storagetest.ValueOf(t, t.Context(), h.plain, `SELECT balance FROM "order".accounts FOR UPDATE`) // waits for a write that still runs
}

// roundTripsOf returns the lowest count of several runs, because first runs and the lease's renewal add some.
func (h linkedFixture) roundTripsOf(work func()) int {
	fewest := math.MaxInt
	for range 5 {
		before := h.link.RoundTrips()
		work()
		fewest = min(fewest, h.link.RoundTrips()-before)
	}
	return fewest
}

func (h linkedFixture) testCleaning(t *testing.T) {
	var cleaned atomic.Bool
	h.link.CutIf(func(response []byte) bool {
		cleaned.CompareAndSwap(false, bytes.Contains(response, []byte("UNLISTEN")))
		return false
	})
	for text, needsCleaning := range map[string]bool{
		deposit: false, `SELECT set_config('app.tenant', '1', true)`: false, `SET LOCAL app.tenant = 1`: false, `SET app.tenant = 1`: true,
	} {
		require.NoError(t, h.Transact(t, func(ctx context.Context) error { return storagetest.TryAll(ctx, h.SQL, text) }))
		require.Equal(t, needsCleaning, cleaned.Swap(false), text)
	}
}

func (h linkedFixture) testLoneWrite(t *testing.T) {
	require.Equal(t, 1, h.roundTripsOf(func() { storagetest.MustExec(t, t.Context(), h.SQL, deposit) }))
	require.Equal(t, 1, h.roundTripsOf(func() { storagetest.MustExec(t, t.Context(), h.SQL, deposit+" AND false") }))
	require.Equal(t, 1, h.roundTripsOf(func() { storagetest.ValueOf(t, t.Context(), h.SQL, deposit+" RETURNING id") }))
	require.Equal(t, "10", h.balance(t))
	require.Equal(t, storagetest.ErrRefused, h.ExecOne(t.Context(), `DELETE FROM changes`))
	require.Equal(t, "10", storagetest.ValueOf(t, t.Context(), h.SQL, `SELECT count(*) FROM changes`), "ExecOne sees its count before the commit")
}

func (h linkedFixture) testCancelledLoneWrite(t *testing.T) {
	holder, err := h.plain.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	defer holder.Rollback()
	storagetest.MustExec(t, t.Context(), holder, `SELECT FROM "order".accounts FOR UPDATE`)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- storagetest.TryAll(ctx, h.SQL, deposit) }()
	const selectWaiting = `SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`
	require.Eventually(t, func() bool { return storagetest.ValueOf(t, t.Context(), h.plain, selectWaiting) == "1" }, time.Minute, time.Millisecond)
	cancel()
	err = <-result
	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, status.Canceled, status.CodeOf(err), "the outcome is known")
	require.NoError(t, holder.Commit())
	require.Equal(t, "0", h.balance(t))
}

func (h linkedFixture) testLostResponse(t *testing.T) {
	var wasCut atomic.Bool
	h.link.CutIf(func(response []byte) bool { return bytes.Contains(response, []byte("UPDATE 1")) && !wasCut.Swap(true) })
	require.ErrorContains(t, storagetest.TryAll(t.Context(), h.SQL, deposit), "did not confirm the commit")
	require.Equal(t, "1", h.balance(t), "the statement is not sent again")
}

func (h linkedFixture) testBusyRow(t *testing.T) {
	const callers, writes = 64, 640
	before := h.Stats().Server.Retries
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for range writes / callers {
				storagetest.MustExec(t, t.Context(), h.SQL, deposit)
			}
		})
	}
	all.Wait()
	require.Equal(t, fmt.Sprint(writes), h.balance(t))
	require.Less(t, h.Stats().Server.Retries-before, int64(2*writes))
}

// handleInTurn runs handle for each receipt in one chain. It returns the events whose handlers have run.
func (h linkedFixture) handleInTurn(t *testing.T, handle func(ctx context.Context, event string) error, receipts ...model.Receipt) (ran []string, err error) {
	takeNext := func() *model.Effect {
		if len(receipts) == 0 {
			return nil
		}
		r := receipts[0]
		receipts = receipts[1:]
		return &model.Effect{Receipt: r, Context: t.Context(), Run: func(ctx context.Context) error {
			ran = append(ran, r.Event)
			return errors.Join(storagetest.TryAll(ctx, h.SQL, deposit), handle(ctx, r.Event))
		}}
	}
	inbox := h.events.Inbox.(interface {
		HandleInSequence(*model.Effect, func() *model.Effect, func(bool)) error
	})
	err = inbox.HandleInSequence(takeNext(), takeNext, func(bool) {})
	return ran, err
}

func (h linkedFixture) testChain(t *testing.T) {
	ran, err := h.handleInTurn(t, func(ctx context.Context, event string) error {
		require.Empty(t, storagetest.ValueOf(t, ctx, h.SQL, leftovers))
		require.Equal(t, "serializable", storagetest.ValueOf(t, ctx, h.SQL, `SHOW transaction_isolation`))
		if event == "session" {
			return storagetest.TryAll(ctx, h.SQL, `SET app.tenant = 1`)
		}
		return storagetest.TryAll(ctx, h.SQL, `SELECT set_config('role', 'pg_monitor', true), set_config('search_path', 'public', true)`)
	}, []model.Receipt{{Event: "a"}, {Event: "a"}, {Event: "b", Timer: "t"}, {Event: "c", Timer: "t"}, {Event: "session"}, {Event: "d"}}...)
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b", "session", "d"}, ran, "no duplicate begins")
	require.Equal(t, "4", storagetest.ValueOf(t, t.Context(), h.SQL, `SELECT count(DISTINCT xid) FROM changes`))

	receipts := make([]model.Receipt, 10)
	trips := h.roundTripsOf(func() {
		for i := range receipts {
			receipts[i].Event += fmt.Sprint(i)
		}
		_, err := h.handleInTurn(t, func(context.Context, string) error { return nil }, receipts...)
		require.NoError(t, err)
	})
	require.Equal(t, 1+2*len(receipts), trips, "the first receipt, and each handler's statement and commit")
}

// testBrokenChain lets one half of a round trip fail: the commit, or the next receipt.
func (h linkedFixture) testBrokenChain(t *testing.T) {
	const selectReceipts = `SELECT string_agg(event, ' ') FROM inbox`
	ran, err := h.handleInTurn(t, func(context.Context, string) error { return nil }, model.Receipt{Event: "a"}, model.Receipt{Event: "\x00"})
	require.ErrorContains(t, err, "UTF-8")
	require.Equal(t, []string{"a"}, ran)
	require.Equal(t, "a", storagetest.ValueOf(t, t.Context(), h.SQL, selectReceipts))

	storagetest.MustExec(t, t.Context(), h.SQL, `CREATE TABLE twins (id int UNIQUE INITIALLY DEFERRED)`)
	failAtCommit := func(ctx context.Context, _ string) error {
		return storagetest.TryAll(ctx, h.SQL, `INSERT INTO twins VALUES (1), (1)`)
	}
	ran, err = h.handleInTurn(t, failAtCommit, model.Receipt{Event: "b"}, model.Receipt{Event: "c"})
	require.True(t, storage.IsUnique(err), err)
	require.Equal(t, []string{"b"}, ran)
	require.Equal(t, "a", storagetest.ValueOf(t, t.Context(), h.SQL, selectReceipts))
	require.Equal(t, "1", h.balance(t))
	require.Zero(t, h.Stats().Server.Busy, "no session is kept")
}
