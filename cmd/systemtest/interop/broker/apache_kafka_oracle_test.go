package broker_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

var kafkaCompressions = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// TestApacheKafkaJavaClients compares holon with the clients and tools that come with Kafka.
func TestApacheKafkaJavaClients(t *testing.T) {
	testenv.Deep(t)
	testenv.SkipIfRace(t)
	k := startApacheKafka(t, 1, nil)
	t.Run("a key has the same partition", k.checkPartitionsOfKeys)
	t.Run("Java reads an outlet's records", k.checkJavaReadsOutlet)
	t.Run("an inlet reads Java's records", k.checkInletReadsJava)
	t.Run("the group tool", k.checkGroupTool)
}

// runTool runs a class below org.apache.kafka.tools.
func (k *apacheKafka) runTool(t *testing.T, input, class string, args ...string) string {
	t.Helper()
	args = slices.Concat([]string{"-Dstdout.encoding=UTF-8", "org.apache.kafka.tools." + class, "--bootstrap-server", k.brokers[0].addr}, args)
	return runJava(t, input, "-Dfile.encoding=UTF-8", args...)
}

// produceWithJava writes a record with the value for each key.
func (k *apacheKafka) produceWithJava(t *testing.T, topic, compression, value string, keys ...string) {
	t.Helper()
	var input strings.Builder
	for _, key := range keys {
		fmt.Fprintf(&input, "%s\t%s\n", key, value)
	}
	k.runTool(t, input.String(), "ConsoleProducer", "--topic", topic, "--compression-codec", compression, "--reader-property", "parse.key=true")
}

func (k *apacheKafka) checkPartitionsOfKeys(t *testing.T) {
	var keys []string
	for i := range 100 {
		keys = append(keys, fmt.Sprint("order-", i), fmt.Sprint("größe 日本 🙂", i), strings.Repeat("é", 20*i)+strings.Repeat("x", 1+i%4))
	}
	partitionsOfKeys := func(topic kafkaTopic) map[string]string {
		partitions := map[string]string{}
		for _, m := range topic.receive(t, nil).awaitMessages(t, len(keys)) {
			partitions[m.Key] = strings.Split(m.ID, "/")[1]
		}
		return partitions
	}
	byJava, byHolon := k.createTopic(t, "java", 7), k.createTopic(t, "holon", 7)
	k.produceWithJava(t, byJava.name, "none", "{}", keys...)
	require.NoError(t, kafkaSender(t, k.brokers[0].addr, "topic: holon").Send(t.Context(), kafkaEvents(keys...)))
	want := partitionsOfKeys(byJava)
	require.Len(t, slices.Compact(slices.Sorted(maps.Values(want))), 7)
	require.Equal(t, want, partitionsOfKeys(byHolon))
}

func (k *apacheKafka) checkJavaReadsOutlet(t *testing.T) {
	topic := k.createTopic(t, "events", 1)
	data := `{"note":"größer ` + strings.Repeat("x", 500) + `"}` // the client compresses a batch only if that makes it smaller
	var keys []string
	for _, mode := range []string{"binary", "structured"} {
		for _, compression := range kafkaCompressions {
			key := mode + "-é-" + compression
			keys = append(keys, key)
			batch := kafkaEvents(key)
			batch[0].Data = []byte(data)
			sender := kafkaSender(t, topic.addrs[0], fmt.Sprintf("topic: events, mode: %s, compression: %s", mode, compression))
			require.NoError(t, sender.Send(t.Context(), batch))
		}
	}
	output := k.runTool(t, "", "consumer.ConsoleConsumer", "--topic", topic.name, "--from-beginning", "--max-messages", fmt.Sprint(len(keys)),
		"--formatter-property", "print.key=true", "--value-deserializer", "io.cloudevents.kafka.CloudEventDeserializer")
	lines := strings.Split(strings.TrimSpace(output), "\n")
	require.Len(t, lines, len(keys))
	for i, key := range keys {
		wantData := "value=" + javaBytes(data)
		if strings.HasPrefix(key, "structured") {
			wantData = "node=" + data
		}
		for _, want := range []string{
			key + "\tCloudEvent{id='id-" + key + "'", "source=shop/order", "type='order.created'", "datacontenttype='application/json'",
			"subject='" + key + "'", "time=2026-01-02T03:04:05Z", "partitionkey=" + key, wantData,
		} {
			require.Contains(t, lines[i], want)
		}
	}
}

// javaBytes formats text as Java prints an array of bytes.
func javaBytes(text string) string {
	var numbers []string
	for _, b := range []byte(text) {
		numbers = append(numbers, fmt.Sprint(int8(b)))
	}
	return "[" + strings.Join(numbers, ", ") + "]"
}

func (k *apacheKafka) checkInletReadsJava(t *testing.T) {
	topic := k.createTopic(t, "compressed", 1)
	value := `{"note":"größer ` + strings.Repeat("x", 5000) + `"}`
	var keys []string
	for _, compression := range kafkaCompressions {
		batch := kafkaKeys(compression, 20)
		k.produceWithJava(t, topic.name, compression, value, batch...)
		keys = append(keys, batch...)
	}
	messages := topic.receive(t, nil).awaitMessages(t, len(keys))
	require.Equal(t, keys, messageKeys(messages))
	for _, m := range messages {
		e, err := m.Event()
		require.NoError(t, err)
		require.Equal(t, value, string(e.Data))
	}
}

// describeGroup returns the columns LAG and CLIENT-ID of kafka-consumer-groups.sh, by partition.
func (k *apacheKafka) describeGroup(t *testing.T, group string) map[string]string {
	t.Helper()
	partitions := map[string]string{}
	for line := range strings.Lines(k.runTool(t, "", "consumer.group.ConsumerGroupCommand", "--describe", "--group", group)) {
		if columns := strings.Fields(line); len(columns) == 9 && columns[0] == group {
			partitions[columns[2]] = columns[5] + " " + columns[8]
		}
	}
	return partitions
}

// checkGroupTool drains a node that has never had a record from partition 1.
func (k *apacheKafka) checkGroupTool(t *testing.T) {
	const firstKey, secondKey = "k3", "k0" // for the partitions 0 and 1
	topic, sent := k.createTopic(t, "tool", 2), history{}
	l := &brokerLink{cluster: newCluster(t, "", 1), source: new(topic.source(apacheSessionTimeout))}
	require.NoError(t, topic.produce(t.Context(), cloudEvents(sent.nextN(2, firstKey))))
	l.start(t, fmt.Sprintf("inlets: {bank: {topic: %s, %s}}\n", inboundTopic, l.source.settings))
	topic.awaitCommitted(t, 2, 0)
	upToDate := map[string]string{"0": "0 program.bank.n0", "1": "0 program.bank.n0"}
	require.Equal(t, upToDate, k.describeGroup(t, "tool"))

	drain := func() {
		l.program.Run(t, "drain", "n0")
		l.awaitInletState(t, "paused", "draining")
	}
	drain()
	require.NoError(t, topic.produce(t.Context(), cloudEvents(sent.next(firstKey, secondKey, secondKey))))
	require.Equal(t, map[string]string{"0": "1 -", "1": "2 -"}, k.describeGroup(t, "tool"))
	l.program.Run(t, "undrain", "n0")
	l.awaitEffects(t, "k", sent)
	require.Equal(t, upToDate, k.describeGroup(t, "tool"))

	resetOffsets := func(to string) {
		k.runTool(t, "", "consumer.group.ConsumerGroupCommand", "--reset-offsets", "--group", "tool", "--topic", "tool", to, "--execute")
	}
	drain()
	resetOffsets("--to-earliest")
	require.Equal(t, 5, topic.lag(t))
	l.program.Run(t, "undrain", "n0")
	l.awaitEffects(t, "k", sent) // the inlet recognises the repeats

	drain()
	require.NoError(t, topic.produce(t.Context(), cloudEvents(history{}.next("k-skipped"))))
	resetOffsets("--to-latest")
	require.NoError(t, topic.produce(t.Context(), cloudEvents(sent.next(firstKey, secondKey))))
	l.program.Run(t, "undrain", "n0")
	l.awaitEffects(t, "k", sent)
}
