package broker_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// manualConnector returns the connector's settings from docs/debezium.md.
func manualConnector(t testing.TB) (settings map[string]string) {
	require.NoError(t, json.Unmarshal([]byte(codeOfManual(t, "debezium.md", "json", "connector.class")), &settings))
	return settings
}

const shopTables = `
CREATE TABLE products (
  id          bigint PRIMARY KEY,
  sku         text NOT NULL UNIQUE,
  price       numeric(20,2) NOT NULL,
  colour      text DEFAULT 'black',
  description text NOT NULL DEFAULT '',
  details     jsonb,
  sold_from   date,
  changed_at  timestamptz NOT NULL DEFAULT clock_timestamp()
);
CREATE TABLE tags (product bigint NOT NULL, tag text NOT NULL);

ALTER TABLE products REPLICA IDENTITY FULL;
ALTER TABLE tags REPLICA IDENTITY FULL;`

// largeText is SQL for a text of 160 kB that does not compress, so PostgreSQL stores it outside its row.
const largeText = `(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 5000) n)`

// copyEqualTags is SQL that writes 300 equal rows with few records in the log, so they share their LSNs.
const copyEqualTags = `COPY tags FROM PROGRAM 'yes 7,sale | head -300' (FORMAT csv)`

// TestDebeziumFeedsAModule follows docs/debezium.md, with one node on SQLite and two on PostgreSQL. The source's tables are the oracle.
func TestDebeziumFeedsAModule(t *testing.T) {
	testenv.Deep(t)
	testenv.SkipIfRace(t)
	source := newDebeziumSource(t, startSourceServer(t))
	k := startApacheKafka(t, 1, javaProperties{"num.partitions": "3"})
	worker := startConnectWorker(t, k)
	copies := []catalogCluster{startCatalog(t, k.brokers[0].addr, "", 1), startCatalog(t, k.brokers[0].addr, postgrestest.Database(t), 2)}
	awaitCopies := func(t *testing.T) {
		t.Helper()
		want, err := readCatalog(t.Context(), source.DB)
		require.NoError(t, err)
		for _, c := range copies {
			c.awaitRows(t, want)
			require.Empty(t, c.parkedReasons(t))
		}
	}
	owner := t // a node ends with the test that has started it
	step := func(name string, run func(t *testing.T)) {
		require.True(t, t.Run(name, func(t *testing.T) {
			run(t)
			awaitCopies(t)
		}))
	}

	step("snapshot", func(t *testing.T) {
		source.run(t, shopTables,
			`INSERT INTO products (id, sku, price, sold_from) SELECT n, 's' || n, n * 1.01, date '1960-01-01' + n FROM generate_series(10, 5000) n`,
			`INSERT INTO products VALUES
				(1, 'größer <&> 日本', 999999999999999999.99, NULL, `+largeText+`, '{"n": 1.10, "a": [null]}', '1500-02-01', '1969-12-31 23:59:59.999999+02'),
				(2, 'two', -0.01, 'red', 'a "\ b', 'null', NULL, '2038-01-19 03:14:08Z')`,
			`INSERT INTO tags VALUES (1, 'new'), (1, 'new'), (2, 'old')`)
		worker.addConnector(t, "shop", source.url, manualConnector(t))
	})
	step("a second snapshot, because the first was not recorded as complete", func(t *testing.T) {
		worker.process.Kill()
		source.run(t, `DELETE FROM products WHERE id > 1000`, `DELETE FROM tags WHERE product = 2`)
		worker.start(t)
	})
	step("changes while the connector is stopped", func(t *testing.T) {
		worker.stop()
		source.run(t, `INSERT INTO products (id, sku, price, colour) VALUES (3, 'three', 0, NULL)`,
			`UPDATE products SET price = price - 0.5`, // leaves the large text unchanged
			`DELETE FROM products WHERE id % 7 = 0`)
		worker.start(t)
	})
	step("changed keys", func(t *testing.T) {
		source.run(t, `UPDATE products SET id = -id WHERE id < 100`, `UPDATE products SET id = 1 WHERE id = -2`,
			`DELETE FROM products WHERE id = 101; UPDATE products SET sku = 's101' WHERE id = 102`)
	})
	step("equal rows", func(t *testing.T) {
		source.run(t, copyEqualTags, `UPDATE tags SET tag = 'gone' WHERE ctid IN (SELECT ctid FROM tags WHERE product = 7 LIMIT 120)`,
			`DELETE FROM tags WHERE ctid = (SELECT min(ctid) FROM tags WHERE product = 1)`)
	})
	step("the connector repeats its changes after a kill", func(t *testing.T) {
		worker.process.Kill()
		source.run(t, `INSERT INTO tags VALUES (9, 'after the kill')`)
		worker.start(t)
		for _, c := range copies {
			await(t, "the repeats", func() error {
				repeats := c.sumMetric(t, "holon_inlet_messages_total", "repeated")
				return errorUnless(repeats > 1500, "only %v have arrived", repeats)
			})
		}
	})
	step("kills during large transactions, of which the connector has saved a part", func(t *testing.T) {
		worker.stop()
		worker.settings["offset.flush.interval.ms"] = "50"
		for range 3 {
			source.run(t, `COPY tags FROM PROGRAM 'yes 8,bulk | head -4000' (FORMAT csv); UPDATE products SET price = price / 2`)
		}
		worker.start(t)
		for i, c := range copies {
			awaitMoreRecords(t, k, "shop.public.tags", 3000)
			worker.process.Kill()
			c.nodes[i].process.Kill()
			c.startNode(owner, c.nodes[i])
			worker.start(t)
		}
	})
	step("truncate", func(t *testing.T) {
		source.run(t, `UPDATE products SET colour = 'grey'; TRUNCATE products, tags;
			INSERT INTO products (id, sku, price, description) VALUES (1, 'one', 1, `+largeText+`), (2, 'two', 2, '');
			INSERT INTO tags VALUES (1, 'only')`)
	})
	step("a large unchanged value is missing, until the row is sent again", func(t *testing.T) {
		source.run(t, `ALTER TABLE products REPLICA IDENTITY DEFAULT`, `UPDATE products SET price = 5`)
		for _, c := range copies {
			c.awaitParked(t, "REPLICA IDENTITY FULL")
		}
		source.run(t, `ALTER TABLE products REPLICA IDENTITY FULL`, `UPDATE products SET sku = sku WHERE id = 1`)
	})
	step("a value does not fit the Go type, and a new snapshot repairs the copy while the source is written", func(t *testing.T) {
		source.run(t, `INSERT INTO products (id, sku, price) VALUES (3, 'three', 'NaN')`)
		for _, c := range copies {
			c.awaitParked(t, "does not fit topic catalog.product_changed")
		}
		stop := source.keepInserting(t)
		defer stop()
		for line := range strings.Lines(codeOfManual(t, "debezium.md", "sh", "/offsets")) {
			await(t, line, func() error { return runManualCommand(t.Context(), line, worker, source) })
			if strings.HasPrefix(line, "psql") {
				source.run(t, `UPDATE products SET price = 3 WHERE id = 3`, `DELETE FROM products WHERE id = 2`)
			}
		}
		source.awaitStreaming(t)
	})
}

// runManualCommand does what a line with curl or psql does.
func runManualCommand(ctx context.Context, line string, worker *connectWorker, source debeziumSource) error {
	if words := strings.Fields(line); words[0] == "curl" {
		return worker.request(ctx, words[2], strings.TrimPrefix(words[3], "connect:8083"), nil)
	}
	_, err := source.ExecContext(ctx, strings.Split(line, `"`)[1])
	return err
}

// awaitMoreRecords waits until a topic with one partition has grown by n records.
func awaitMoreRecords(t *testing.T, k *apacheKafka, topic string, n int64) {
	count := func() int64 {
		ends, err := k.admin.ListEndOffsets(t.Context(), topic)
		require.NoError(t, err)
		return ends[topic][0].Offset
	}
	want := count() + n
	kafkaEventually(t, func() bool { return count() >= want })
}
