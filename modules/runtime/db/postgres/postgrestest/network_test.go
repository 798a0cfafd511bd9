package postgrestest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/transport/runtime/testkit/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func connect(t testing.TB, address string) *pgconn.PgConn {
	t.Helper()
	c, err := pgconn.Connect(t.Context(), address+"?sslmode=disable")
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = c.Close(context.Background()) // it may be cut
		<-c.CleanupDone()
	})
	return c
}

func value(t testing.TB, c *pgconn.PgConn, query string) string {
	t.Helper()
	results, err := c.Exec(t.Context(), query).ReadAll()
	require.NoError(t, err)
	return string(results[len(results)-1].Rows[0][0])
}

func TestPooler(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for mode, shares := range map[string]bool{"transaction": true, "session": false} {
		address := Pooler(t, databaseWithoutPooler(t), mode)
		const backend = "SELECT pg_backend_pid()"
		first, second := connect(t, address), connect(t, address)
		require.Equal(t, shares, value(t, first, backend) == value(t, second, backend), mode)
		_, err := pgconn.Connect(t.Context(), address+"?search_path=other")
		require.ErrorContains(t, err, "unsupported startup parameter")
	}
}

func TestLinkDelaysAndCounts(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const delay = 20 * time.Millisecond
	link := StartLink(t, databaseWithoutPooler(t), delay)
	c := connect(t, link.Address)
	require.Equal(t, 1, link.Connections())
	before, began := link.RoundTrips(), time.Now()
	require.Equal(t, "2", value(t, c, "SELECT 1; SELECT 2"))
	require.GreaterOrEqual(t, time.Since(began), delay)

	var want bytes.Buffer
	for i := range 200_000 {
		fmt.Fprint(&want, i)
	}
	got := value(t, c, "SELECT string_agg(i::text, '') FROM generate_series(0, 199999) i")
	require.Equal(t, sha256.Sum256(want.Bytes()), sha256.Sum256([]byte(got)), "a long response keeps its order")
	require.Equal(t, 2, link.RoundTrips()-before)
	require.NoError(t, c.Close(t.Context()))
	require.Eventually(t, func() bool { return link.Connections() == 0 }, time.Minute, time.Millisecond)
}

func TestLinkGoesSilent(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := databaseWithoutPooler(t)
	link, direct := StartLink(t, address, 0), connect(t, address)
	waiting, leaving := connect(t, link.Address), connect(t, link.Address)
	left := "SELECT count(*) FROM pg_stat_activity WHERE pid = " + value(t, leaving, "SELECT pg_backend_pid()")

	end := link.Silence()
	require.NoError(t, leaving.Close(t.Context()))
	response := waiting.Exec(t.Context(), "CREATE TABLE late ()")
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	_, err := pgconn.Connect(ctx, link.Address)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.Equal(t, "1", value(t, direct, left))
	require.Empty(t, value(t, direct, "SELECT to_regclass('late')"))

	end()
	require.NoError(t, response.Close())
	require.Eventually(t, func() bool { return value(t, direct, left) == "0" }, time.Minute, time.Millisecond)
}

func TestLinkCuts(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	link := StartLink(t, databaseWithoutPooler(t), 0)
	committing, other := connect(t, link.Address), connect(t, link.Address)
	link.CutIf(func(response []byte) bool { return bytes.Contains(response, []byte("COMMIT")) })
	require.Error(t, committing.Exec(t.Context(), "BEGIN; CREATE TABLE made (); COMMIT").Close())
	require.Equal(t, "made", value(t, other, "SELECT to_regclass('made')"))

	link.CutIf(nil)
	link.Cut()
	require.Error(t, other.Exec(t.Context(), "SELECT 1").Close())
	require.NoError(t, connect(t, link.Address).Exec(t.Context(), "BEGIN; COMMIT").Close())
}

// BenchmarkLink shows how close a round trip comes to the delay that was asked for.
func BenchmarkLink(b *testing.B) {
	address := databaseWithoutPooler(b)
	for _, delay := range []time.Duration{0, time.Millisecond} {
		b.Run(delay.String(), func(b *testing.B) {
			c := connect(b, StartLink(b, address, delay).Address)
			for b.Loop() {
				value(b, c, "SELECT 1")
			}
		})
	}
}
