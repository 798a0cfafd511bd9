package dbcopy_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/sqlconn"
	"holon/transport/runtime/testkit/testenv"
)

// BenchmarkCopy copies orders to PostgreSQL and back, each with a line and an event. One event in ten is still undelivered.
func BenchmarkCopy(b *testing.B) {
	orders := 100_000
	if testenv.Proving() {
		orders = 1_000_000
	}
	for b.Loop() {
		dir, server := b.TempDir(), database(b)
		m := open(b, dir, nil)
		m.write(b, func(ctx context.Context, db sqlconn.DBTX) error {
			for _, insert := range []string{
				`INSERT INTO orders SELECT printf('01a206c4-8b3c-70b2-9f2f-%012d', i), i % 2, randomblob(60), i / 3.0, i FROM n`,
				`INSERT INTO lines SELECT printf('01a206c4-8b3c-70b2-9f2f-%012d', i), 1, 'book-' || i FROM n`,
				`INSERT INTO events (id, topic, key, version, schema, time, trace, cause, subscribers, data)
					SELECT printf('01a206c4-8b3c-70b2-9f2f-%012d', i), 'order.created', printf('01a206c4-8b3c-70b2-9f2f-%012d', i), 1, 1, i,
					'00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01', '', 'user.orders', randomblob(200) FROM n`,
				`INSERT INTO deliveries SELECT i, printf('01a206c4-8b3c-70b2-9f2f-%012d', i), 'user.orders', printf('01a206c4-8b3c-70b2-9f2f-%012d', i),
					'', 0, 0, 0, '' FROM n WHERE i % 10 = 0`,
			} {
				if _, err := db.ExecContext(ctx, `WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < $1) `+insert, orders); err != nil {
					return err
				}
			}
			return nil
		})
		m.close(b)
		began := time.Now()
		_, err := copyTableToPostgres.run(b, dir, server, nil)
		require.NoError(b, err)
		there := time.Now()
		_, err = toFiles.run(b, dir, server, nil)
		require.NoError(b, err)
		b.ReportMetric(float64(orders)/there.Sub(began).Seconds(), "orders/s-there")
		b.ReportMetric(float64(orders)/time.Since(there).Seconds(), "orders/s-back")
	}
}
