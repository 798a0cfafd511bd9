package broker_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// recordedChanges returns records that Debezium 3.7 has sent for a table of shopTables. The connector had the settings of docs/debezium.md,
// except for decimal.handling.mode. The file's first line has the schemas, which all the records share.
func recordedChanges(t *testing.T, table string) (records []*kgo.Record) {
	text, err := os.ReadFile("testdata/debezium/" + table + ".jsonl")
	require.NoError(t, err)
	var lines []struct{ Key, Value json.RawMessage }
	require.NoError(t, json.Unmarshal(fmt.Appendf(nil, "[%s]", bytes.Join(slices.Collect(bytes.Lines(text)), []byte(","))), &lines))
	envelope := func(schema, payload json.RawMessage) []byte {
		if string(payload) == "null" {
			return nil
		}
		return fmt.Appendf(nil, `{"schema":%s,"payload":%s}`, schema, payload)
	}
	for _, line := range lines[1:] {
		records = append(records, &kgo.Record{
			Topic: "shop.public." + table, Key: envelope(lines[0].Key, line.Key), Value: envelope(lines[0].Value, line.Value),
		})
	}
	return records
}

// TestRecordedChangesAreCopied sends a snapshot, a truncate, a changed key, equal rows, and an update that lacks a large value. It repeats
// all but the snapshot, as a connector does after a crash.
func TestRecordedChangesAreCopied(t *testing.T) {
	t.Parallel()
	_, addr := kafkaCluster(t, kfake.SeedTopics(1, "shop.public.products", "shop.public.tags"))
	client := kafkaClient(t, addr)
	records := slices.Concat(recordedChanges(t, "products"), recordedChanges(t, "tags"), recordedChanges(t, "tags")[2:], recordedChanges(t, "products")[1:6])
	require.NoError(t, client.ProduceSync(t.Context(), records...).FirstErr())

	c := startCatalog(t, addr, "", 1)
	await(t, "the repeats", func() error {
		repeats := c.sumMetric(t, "holon_inlet_messages_total", "repeated")
		return errorUnless(repeats >= 7, "%v have arrived", repeats)
	})
	c.awaitParked(t, `the update may lack the value of "description"`)
	c.awaitRows(t, []string{
		`[3,"two","-123.45",null,"",false,{"a":1},"2024-02-29T00:00:00Z","2024-03-01T09:30:00.000001Z"]`,
		`[{"product":1,"tag":"new"}]`, `[{"product":7,"tag":"sale"}]`, `[{"product":7,"tag":"sale"}]`,
	})
}

func TestRecordedChangesAreParkedIfTheirTopicHasSeveralPartitions(t *testing.T) {
	t.Parallel()
	_, addr := kafkaCluster(t, kfake.SeedTopics(2, "shop.public.products", "shop.public.tags"))
	client := kafkaClient(t, addr, kgo.RecordPartitioner(kgo.ManualPartitioner())) // all to partition 0
	c := startCatalog(t, addr, "", 1)
	for i, reason := range []string{"the change is out of order", "a truncate has no order, because its Kafka topic has several partitions"} {
		require.NoError(t, client.ProduceSync(t.Context(), recordedChanges(t, "products")[i]).FirstErr())
		c.awaitParked(t, reason)
	}
}

// TestRetriedChangeDoesNotUndoLaterOnes parks a snapshot's row because it is too large, and retries it after later changes.
func TestRetriedChangeDoesNotUndoLaterOnes(t *testing.T) {
	t.Parallel()
	_, addr := kafkaCluster(t, kfake.SeedTopics(1, "shop.public.products", "shop.public.tags"))
	records := recordedChanges(t, "tags")
	records[0].Value = bytes.Replace(records[0].Value, []byte(`"new"`), fmt.Appendf(nil, `"%0300000d"`, 0), 1)
	require.NoError(t, kafkaClient(t, addr).ProduceSync(t.Context(), records[0], records[2]).FirstErr())
	want := []string{`[{"product":7,"tag":"sale"}]`}
	c := startCatalog(t, addr, "", 1)
	c.awaitRows(t, want)

	c.nodes[0].process.Stop()
	c.program.Env = append(c.program.Env, "HOLON_INLETS_TAGS_MAX_BYTES=1MiB")
	c.startNode(t, c.nodes[0])
	require.Equal(t, 1, c.runEventsCommand(t, "retry", "--subscriber", "catalog.events", "--state", "parked", "--accept", "all").Count)
	c.awaitParked(t, "the change is out of order")
	c.awaitRows(t, want)
}
