package replies

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.uber.org/goleak"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/owntables"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/status"
)

// The tests of the order module cover concurrent repeats, the scope of keys and PostgreSQL.

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fixture is a module with the table sales, and a clock that only the test moves.
type fixture struct {
	*Store
	t   testing.TB
	db  *sql.DB
	at  time.Time
	log bytes.Buffer
}

func newFixture(t testing.TB) *fixture {
	t.Helper()
	migrations := fstest.MapFS{"1_sales.sql": {Data: []byte("-- +goose Up\nCREATE TABLE sales (price double precision);")}}
	db, err := moduledb.New(moduledb.Params{Module: "till", Dir: t.TempDir(), Migrations: migrations, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	f := &fixture{t: t, db: moduledb.SQL(db), at: time.Now()}
	f.Store = New(db, slog.New(slog.NewTextHandler(&f.log, nil)))
	f.now = func() time.Time { return f.at }
	require.NoError(t, db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
	return f
}

// sell stores a sale, and replies with its price or with the given error.
func (f *fixture) sell(once contract.Once, price float64, failure error) (reply float64, replayed bool, err error) {
	return Do(f.t.Context(), f.Store, "till.sell", once, func(ctx context.Context) (float64, error) {
		_, err := f.db.ExecContext(ctx, `INSERT INTO sales VALUES (1)`)
		return price, errors.Join(err, failure)
	})
}

func (f *fixture) requireSale(key string, price, wantReply float64) {
	f.t.Helper()
	reply, replayed, err := f.sell(contract.Once{Key: key}, price, nil)
	require.NoError(f.t, err)
	require.Equal(f.t, []any{wantReply, wantReply != price}, []any{reply, replayed})
}

func (f *fixture) count(table string) (rows int) {
	require.NoError(f.t, f.db.QueryRowContext(f.t.Context(), `SELECT count(*) FROM `+table).Scan(&rows))
	return rows
}

func TestReplyOfRelease06WithABinaryKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.requireSale("caf\xc3", 1, 1)
	f.requireSale("caf\xc3", 2, 1)
	_, err := f.db.ExecContext(t.Context(), `UPDATE stored_replies SET key = $1`, "caf\xc3")
	require.NoError(t, err)
	f.requireSale("caf\xc3", 3, 1)
}

func TestRepliesAreStoredForADay(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.requireSale("k", 1, 1)
	f.at = f.at.Add(TTL)
	f.removeExpired(t.Context())
	f.requireSale("k", 2, 1)
	_, _, err := f.sell(contract.Once{Key: "k", Fingerprint: []byte("another")}, 2, nil)
	require.Equal(t, "idempotency_key_reused", status.From(err).Reason)
	require.Equal(t, 1, f.count("sales"))

	f.at = f.at.Add(time.Microsecond)
	f.requireSale("k", 3, 3) // the first reply has expired, though it was not removed yet
	f.at = f.at.Add(TTL)
	f.requireSale("k", 4, 3)
}

// TestStoredFormat reads a row as the first release with this table wrote it.
func TestStoredFormat(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.at = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	_, err := f.db.ExecContext(t.Context(), `INSERT INTO stored_replies (subject, operation, key, fingerprint, answer, created_at)
		VALUES ('', 'till.sell', 'k', x'', '19.99', 1798761600000000)`)
	require.NoError(t, err)
	f.requireSale("k", 1, 19.99)
}

func TestStoredHashOfContextValues(t *testing.T) {
	t.Parallel()
	require.NoError(t, request{values: 5}.checkRepeats(Hashes{}, time.Now()), "a deploy may add the first value between two attempts")
	for hash, want := range map[uint64]bool{5: true, 6: false, 0: false} {
		require.Equal(t, want, request{values: hash}.checkRepeats(Hashes{Values: 5}, time.Now()) == nil)
	}
}

// call makes the call that has the given hash, with the key k.
func (f *fixture) call(hash uint64) (reply uint64, err error) {
	ctx := callctx.WithKeyScope(f.t.Context(), &keyscope.Scope{Key: "k", Facts: keyscope.Facts{Call: hash}})
	reply, _, err = Do(ctx, f.Store, "till.sell", contract.Once{Key: "k"}, func(context.Context) (uint64, error) { return hash, nil })
	return reply, err
}

// requireOnlyRepeatOf requires that the key k belongs to the call with one hash, and not to that with another.
func (f *fixture) requireOnlyRepeatOf(hash, other uint64) {
	f.t.Helper()
	_, err := f.call(other)
	require.ErrorIs(f.t, err, errKeyReused)
	reply, err := f.call(hash)
	require.NoError(f.t, err)
	require.Equal(f.t, hash, reply)
}

func TestColumnAndTrailerEachHaveTheHashes(t *testing.T) {
	t.Parallel()
	for _, removal := range []string{`answer = '1'`, `hashes = NULL`} {
		f := newFixture(t)
		_, err := f.call(1)
		require.NoError(t, err)
		_, err = f.db.ExecContext(t.Context(), `UPDATE stored_replies SET `+removal)
		require.NoError(t, err)
		f.requireOnlyRepeatOf(1, 2)
	}
}

func TestOwnTableMayHaveTheDefaultName(t *testing.T) {
	t.Parallel()
	migrations := fstest.MapFS{"1_replies.sql": {Data: []byte(`-- +goose Up
		CREATE TABLE stored_replies (subject text, operation text, key text, fingerprint bytea, answer text, created_at bigint,
			PRIMARY KEY (subject, operation, key));`)}}
	log := slog.New(slog.DiscardHandler)
	db, err := moduledb.New(moduledb.Params{Module: "till", Dir: t.TempDir(), Migrations: migrations, Log: log})
	require.NoError(t, err)
	store := NewOnTable(db, defaultTable, log)
	require.NoError(t, db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
	for _, price := range []int{1, 2} {
		reply, _, err := Do(t.Context(), store, "till.sell", contract.Once{Key: "k"}, func(context.Context) (int, error) { return price, nil })
		require.NoError(t, err)
		require.Equal(t, 1, reply)
	}
}

func TestReplacedReplyDoesNotKeepItsHashes(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	_, err := f.call(1)
	require.NoError(t, err)

	f.at = f.at.Add(2 * TTL)
	answer := (&Hashes{Call: 2}).AppendTrailer([]byte("2"))
	putOfRelease06 := owntables.Qualify("", putWithoutHashesSQL)
	_, err = f.db.ExecContext(t.Context(), putOfRelease06, "", "till.sell", "k", []byte{}, string(answer), f.at.UnixMicro(), f.at.Add(-TTL).UnixMicro())
	require.NoError(t, err)
	f.requireOnlyRepeatOf(2, 1)

	f.at = f.at.Add(2 * TTL)
	_, err = f.call(3)
	require.NoError(t, err)
	_, err = f.db.ExecContext(t.Context(), `UPDATE stored_replies SET answer = '3'`)
	require.NoError(t, err)
	f.requireOnlyRepeatOf(3, 1)
}

// TestFindBeforeDo runs a loop of Find and Do with one key, and then its repeat.
func TestFindBeforeDo(t *testing.T) {
	t.Parallel()
	f, once := newFixture(t), contract.Once{Key: "k"}
	for _, isRepeat := range []bool{false, true} {
		ctx, span := sdktrace.NewTracerProvider().Tracer("").Start(callctx.WithCause(t.Context(), "event"), "")
		ctx = callctx.WithKeyScope(ctx, keyscope.Of(ctx))
		_, found, err := Find[int](ctx, f.Store, "till.sell", once)
		require.NoError(t, err)
		require.Equal(t, isRepeat, found)
		_, _, err = Do(ctx, f.Store, "till.sell", once, func(context.Context) (int, error) { return 1, nil })
		require.NoError(t, err)
		require.Equal(t, isRepeat, slices.Contains(span.(sdktrace.ReadOnlySpan).Attributes(), attribute.Bool("holon.replayed", true)))
		_, _, err = Find[int](ctx, f.Store, "till.sell", once)
		require.ErrorIs(t, err, errKeyReused)
	}
}

func TestChangeAndReplyCommitTogether(t *testing.T) {
	t.Parallel()
	f, once, failure := newFixture(t), contract.Once{Key: "k"}, errors.New("out of stock")
	_, _, err := f.sell(once, 1, failure)
	require.ErrorIs(t, err, failure)
	_, _, err = f.sell(once, math.NaN(), nil)
	require.ErrorContains(t, err, "encode the reply")
	require.Zero(t, f.count("sales")+f.count("stored_replies"))
	f.requireSale("k", 2, 2)
}

func TestCleanup(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	require.NoError(t, f.queries.Write(t.Context(), func(ctx context.Context, q statements) (err error) {
		for i := 0; i < 2*cleanupBatchSize+1 && err == nil; i++ {
			err = f.put(ctx, contract.PrincipalOf(ctx).Subject, "till.sell", contract.Once{Key: fmt.Sprint(i)}, i, new(tagList))
		}
		return err
	}))
	f.at = f.at.Add(time.Microsecond)
	f.requireSale("young", 1, 1)
	f.at = f.at.Add(TTL)

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	f.removeExpired(ended)
	require.Empty(t, f.log.String(), "a stop is no failure")
	require.NoError(t, f.Start(ended)) // the end of the start's context ends nothing
	require.Eventually(t, func() bool { return f.count("stored_replies") == 1 }, time.Minute, time.Millisecond)
	f.Stop()

	_, err := f.db.ExecContext(t.Context(), `DROP TABLE stored_replies`)
	require.NoError(t, err)
	f.removeExpired(t.Context())
	require.Contains(t, f.log.String(), "cannot remove expired idempotent responses")
}

func TestStatementsUseIndexes(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for statement, args := range map[string][]any{findSQL: {"", "", "", 0}, countClaimsSQL: {"", "", 0, "", []byte{}}, removeExpiredSQL: {0, 1, 0}} {
		rows, err := f.db.QueryContext(t.Context(), "EXPLAIN QUERY PLAN "+owntables.Qualify("", statement), args...)
		require.NoError(t, err)
		var plan string
		for rows.Next() {
			var step string
			require.NoError(t, rows.Scan(new(int), new(int), new(int), &step))
			plan += step + "\n"
		}
		require.NoError(t, errors.Join(rows.Err(), rows.Close()))
		require.Contains(t, plan, "SEARCH")
		require.NotContains(t, plan, "SCAN")
	}
}

func TestReplyWithARenamedField(t *testing.T) {
	t.Parallel()
	type (
		before struct{ Cents int }
		after  struct { // no contract could have this type
			Amount int
			Extra  any     `json:",omitempty"`
			Parts  []after `json:",omitempty"`
		}
	)
	f, once := newFixture(t), contract.Once{Key: "k"}
	_, _, err := Do(t.Context(), f.Store, "till.sell", once, func(context.Context) (before, error) { return before{3}, nil })
	require.NoError(t, err)
	_, _, err = Do(t.Context(), f.Store, "till.sell", once, func(ctx context.Context) (after, error) {
		_, err := f.db.ExecContext(ctx, `INSERT INTO sales VALUES (3)`)
		return after{Amount: 3}, err
	})
	require.ErrorContains(t, err, "amount, cents")
	require.Equal(t, []any{status.Conflict, "reply_incompatible"}, []any{status.CodeOf(err), status.From(err).Reason})
	require.Zero(t, f.count("sales"))
}
