package broker_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/broker"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// debeziumFixture runs a connector with its own database for each subtest.
type debeziumFixture struct {
	kafka  *apacheKafka
	worker *connectWorker
	server *postgrestest.Server
}

// TestDebeziumShapes tries the settings of Debezium that teams use apart from those of docs/debezium.md.
func TestDebeziumShapes(t *testing.T) {
	testenv.Deep(t)
	testenv.SkipIfRace(t)
	f := debeziumFixture{server: startSourceServer(t), kafka: startApacheKafka(t, 1, nil)}
	f.worker = startConnectWorker(t, f.kafka)
	t.Run("column types", f.checkColumnTypes)
	t.Run("large unchanged values", f.checkOmittedValues)
	t.Run("lossy settings", f.checkLossySettings)
	t.Run("flattened rows", f.checkFlattenedRows)
	t.Run("CloudEvents and the outbox router", f.checkRepeats)
}

// start creates tables in a new database, and a connector with Debezium's defaults and some settings. The name is also the prefix of the
// connector's topics. start returns when the connector has finished its snapshot.
func (f debeziumFixture) start(t *testing.T, name, tables string, settings map[string]string) debeziumSource {
	source := newDebeziumSource(t, f.server)
	source.run(t, tables)
	all := map[string]string{"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput", "topic.prefix": name}
	maps.Copy(all, settings)
	f.worker.addConnector(t, name, source.url, all)
	t.Cleanup(func() {
		require.NoError(t, f.worker.request(f.worker.owner.Context(), "DELETE", "/connectors/"+name, nil))
	})
	source.awaitStreaming(t)
	return source
}

// read returns the first n records of a topic.
func (f debeziumFixture) read(t *testing.T, topic string, n int) []broker.Message {
	await(t, "the topic "+topic, func() error {
		ends, err := f.kafka.admin.ListEndOffsets(t.Context(), topic)
		end, _ := ends.Lookup(topic, 0)
		return errorUnless(end.Offset >= int64(n), "it has %d records: %w", end.Offset, err)
	})
	member := kafkaReceive(t, f.kafka.brokers[0].addr, fmt.Sprintf("topic: %s, group: %[1]s", topic), nil)
	defer member.stop()
	return member.awaitMessages(t, n)[:n]
}

// requireRowOfSource requires that a change's new row equals a row of a table. PostgreSQL converts the JSON, and compares.
func requireRowOfSource(t *testing.T, source debeziumSource, table string, change broker.Message) {
	t.Helper()
	var sent, stored string
	require.NoError(t, source.QueryRowContext(t.Context(), fmt.Sprintf(
		`SELECT to_jsonb(sent)::text, to_jsonb(stored)::text FROM jsonb_populate_record(NULL::%s, $1::jsonb -> 'after') sent JOIN %[1]s stored USING (id)`,
		table), string(change.Body)).Scan(&sent, &stored))
	require.Equal(t, stored, sent)
}

const typedTable = `
CREATE TYPE mood AS ENUM ('calm');
CREATE DOMAIN price AS numeric(10,2);
CREATE TABLE typed (
  id bigint PRIMARY KEY, fixed numeric(12,2), free numeric, price price, cash money, ratio float8,
  day date, clock time, clock3 time(3), local timestamp, local3 timestamp(3), zoned timestamptz,
  doc jsonb, uuid uuid, mood mood, fixeds numeric(5,2)[], frees numeric[], days date[], locals timestamp[], texts text[]);
INSERT INTO typed VALUES
  (9007199254740993, -123.45, 1e-20, 1.5, 12.34, 0.1, '2024-02-29', '23:59:59.999999', '01:02:03.004',
    '1969-12-31 23:59:59.999999', '2024-01-01 01:02:03.004', '2024-01-01 01:02:03.000004+02',
    '{"a": [1.10, "<"]}', gen_random_uuid(), 'calm', '{1.5,NULL}', '{-1.5}', '{2024-01-01}', '{2024-01-01 01:02:03}', '{a,NULL}'),
  (2, 0, 1e30, -1.28, 0, 'NaN', 'infinity', '24:00', '00:00', 'infinity', '-infinity', 'infinity', '"text"', NULL, NULL, '{}', '{}', '{}', '{}', '{}');
INSERT INTO typed (id, free, day, local, local3, zoned) VALUES
  (3, -0.001, '-infinity', '-infinity', 'infinity', '-infinity'),
  (4, 128, '1500-02-01', '1582-10-10 12:00', '0001-01-01', '1500-02-01'),
  (5, NULL, NULL, NULL, NULL, NULL)`

// checkColumnTypes sends each row in a snapshot and as an update.
func (f debeziumFixture) checkColumnTypes(t *testing.T) {
	const rows = 5
	for name, settings := range map[string]map[string]string{
		"defaults": nil,
		"strings":  {"decimal.handling.mode": "string"},
		"numbers":  {"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.decimal.format": "NUMERIC"},
	} {
		t.Run(name, func(t *testing.T) {
			source := f.start(t, name, typedTable+"; ALTER TABLE typed REPLICA IDENTITY FULL", settings)
			source.run(t, `UPDATE typed SET id = id`)
			for _, record := range f.read(t, name+".public.typed", 2*rows) {
				change, err := broker.BuiltInAdapters()["debezium"](record)
				require.NoError(t, err)
				requireRowOfSource(t, source, "typed", change)
			}
		})
	}
}

// largeValues has, for each type, SQL that aggregates a large value from the texts s.
var largeValues = map[string]string{
	"text":            `string_agg(s, '')`,
	"bytea":           `string_agg(s, '')::bytea`,
	"citext":          `string_agg(s, '')`,
	"json":            `json_agg(s)`,
	"tsvector":        `array_to_tsvector(array_agg(s))`,
	"ltree":           `string_agg(s, '.')::ltree`,
	"numrange":        `numrange(0, string_agg(abs(hashtext(s))::text, '')::numeric)`,
	"xml":             `xmlagg(xmlelement(name a, s))`,
	"jsonb":           `jsonb_agg(s)`,
	"hstore":          `hstore(array_agg(s), array_agg(s))`,
	"numeric":         `string_agg(abs(hashtext(s))::text, '')::numeric`,
	"text[]":          `array_agg(s)`,
	"varchar[]":       `array_agg(s)`,
	"jsonb[]":         `array_agg(to_jsonb(s))`,
	"uuid[]":          `array_agg(s::uuid)`,
	"inet[]":          `array_agg('0.0.0.0'::inet + abs(hashtext(s)))`,
	"smallint[]":      `array_agg(hashtext(s) % 32000)`,
	"integer[]":       `array_agg(hashtext(s))`,
	"bigint[]":        `array_agg(hashtextextended(s, 1))`,
	"float8[]":        `array_agg(hashtext(s) / 7.0)`,
	"numeric[]":       `array_agg(hashtext(s) / 7.0)`,
	"numeric(20,2)[]": `array_agg(hashtext(s) / 7.0)`,
	"date[]":          `array_agg(date '2000-01-01' + hashtext(s) % 99999)`,
	"timestamp[]":     `array_agg(to_timestamp(hashtext(s)))`,
	"timestamptz[]":   `array_agg(to_timestamp(hashtext(s)))`,
}

// checkOmittedValues updates rows, and leaves a large value of each type unchanged. The adapter must refuse each update unless the table has
// REPLICA IDENTITY FULL, and must then give the whole value.
func (f debeziumFixture) checkOmittedValues(t *testing.T) {
	for name, settings := range map[string]map[string]string{"omitted": nil, "omitted_strings": {"decimal.handling.mode": "string"}} {
		t.Run(name, func(t *testing.T) {
			source := f.start(t, name, `CREATE EXTENSION hstore; CREATE EXTENSION citext; CREATE EXTENSION ltree`, settings)
			tableOf := func(columnType string) string {
				return strings.NewReplacer("[]", "_array", "(20,2)", "_fixed").Replace("of_" + columnType)
			}
			for columnType, value := range largeValues {
				source.run(t, fmt.Sprintf(`CREATE TABLE %s (id int PRIMARY KEY, value %s);
					ALTER TABLE %[1]s ALTER value SET STORAGE EXTERNAL;
					INSERT INTO %[1]s SELECT 1, %[3]s FROM (SELECT md5(n::text) s FROM generate_series(1, 1500) n) texts;
					UPDATE %[1]s SET id = 1;
					ALTER TABLE %[1]s REPLICA IDENTITY FULL;
					UPDATE %[1]s SET id = 1`, tableOf(columnType), columnType, value))
			}
			for columnType := range largeValues {
				t.Run(columnType, func(t *testing.T) {
					var changes [3]struct{ After json.RawMessage }
					for i, record := range f.read(t, name+".public."+tableOf(columnType), len(changes)) {
						change, err := broker.BuiltInAdapters()["debezium"](record)
						if isDefaultIdentity := i == 1; isDefaultIdentity {
							require.ErrorContains(t, err, "REPLICA IDENTITY FULL", "%.300s", change.Body)
							continue
						}
						require.NoError(t, err)
						require.NoError(t, json.Unmarshal(change.Body, &changes[i]))
					}
					require.Greater(t, len(changes[0].After), 2000)
					require.True(t, bytes.Equal(changes[0].After, changes[2].After), "the update has %.200s", changes[2].After)
				})
			}
		})
	}
}

// checkLossySettings inserts a value that the connector's settings damage. The adapter must name the setting.
func (f debeziumFixture) checkLossySettings(t *testing.T) {
	for name, tc := range map[string]struct {
		column, value, reason string
		settings              map[string]string
	}{
		"nulls":     {"text DEFAULT 'black'", "NULL", "replace.null.with.default=false", nil},
		"intervals": {"interval", "'1 month'", "interval.handling.mode=string", nil},
		"millis":    {"timestamp", "now()", "time.precision.mode", map[string]string{"time.precision.mode": "connect"}},
		"bare": {"numeric(5,2)", "1.5", "schemas.enable=true",
			map[string]string{"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false"}},
	} {
		t.Run(name, func(t *testing.T) {
			source := f.start(t, name, fmt.Sprintf(`CREATE TABLE lossy (id int PRIMARY KEY, value %s)`, tc.column), tc.settings)
			source.run(t, fmt.Sprintf(`INSERT INTO lossy VALUES (1, %s)`, tc.value))
			_, err := broker.BuiltInAdapters()["debezium"](f.read(t, name+".public.lossy", 1)[0])
			require.ErrorContains(t, err, tc.reason)
		})
	}
}

// checkFlattenedRows reads the records of the transform ExtractNewRecordState with the adapters connect and tombstones.
func (f debeziumFixture) checkFlattenedRows(t *testing.T) {
	source := f.start(t, "flat", `CREATE TABLE rows (id int PRIMARY KEY)`,
		map[string]string{"transforms": "flatten", "transforms.flatten.type": "io.debezium.transforms.ExtractNewRecordState"})
	source.run(t, `INSERT INTO rows VALUES (1)`, `UPDATE rows SET id = 2`)
	adapters := broker.BuiltInAdapters()
	var got []string
	for _, record := range f.read(t, "flat.public.rows", 3) {
		_, err := adapters["debezium"](record)
		require.ErrorContains(t, err, "use the adapter connect")
		for _, name := range []string{"connect", "tombstones"} {
			record, err = adapters[name](record)
			require.NoError(t, err)
		}
		got = append(got, record.Key+" "+record.Attributes["type"]+string(record.Body))
	}
	require.Equal(t, []string{`{"id":1} {"id":1}`, `{"id":1} tombstone`, `{"id":2} {"id":2}`}, got)
}

// checkRepeats feeds nodes from the outbox router, with the inlet of docs/brokers.md, and from the converter for CloudEvents. A kill makes
// both connectors send everything twice.
func (f debeziumFixture) checkRepeats(t *testing.T) {
	outbox := f.start(t, "outbox",
		`CREATE TABLE outbox (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), aggregatetype text, aggregateid text, type text, payload jsonb)`,
		map[string]string{"transforms": "route", "transforms.route.type": "io.debezium.transforms.outbox.EventRouter", "snapshot.mode": "no_data"})
	shop := f.start(t, "cloud", shopTables, map[string]string{
		"value.converter": "io.debezium.converters.CloudEventsConverter", "provide.transaction.metadata": "true", "snapshot.mode": "no_data",
	})
	sent := history{}
	write := func() {
		for _, c := range sent.nextN(5, numberedKeys("outbox/", 10)...) {
			_, err := outbox.ExecContext(t.Context(), `INSERT INTO outbox VALUES (DEFAULT, 'payment', $1, 'Settled', $2)`, c.Key, c)
			require.NoError(t, err)
		}
		shop.run(t, copyEqualTags)
	}
	addr := f.kafka.brokers[0].addr
	till, tags := newCluster(t, "", 1), catalogCluster{newClusterOf(t, "catalog", "", 1)}
	till.start(t, strings.NewReplacer("127.0.0.1:9092", addr, "payment.settled", inboundTopic).Replace(codeOfManual(t, "brokers.md", "yaml", "outbox.event")))
	tags.start(t, fmt.Sprintf("inlets: {tags: {topic: catalog.tag_added, adapters: [connect], kafka: {brokers: [%q], topic: cloud.public.tags, group: cloud}}}\n", addr))
	awaitEffects := func() {
		await(t, "the outbox's events", func() error { return till.verifyEffects(t.Context(), "outbox/", sent) })
		want, err := readCatalog(t.Context(), shop.DB)
		require.NoError(t, err)
		tags.awaitRows(t, want)
	}

	write()
	awaitEffects()
	f.worker.stop() // saves the offsets, so the connectors continue from here
	f.worker.start(t)
	write()
	awaitEffects()
	f.worker.process.Kill()
	f.worker.start(t)
	write()
	awaitEffects()
	require.GreaterOrEqual(t, till.sumMetric(t, "holon_inlet_messages_total", "repeated"), 50.0)
	require.GreaterOrEqual(t, tags.sumMetric(t, "holon_inlet_messages_total", "repeated"), 300.0)
}
