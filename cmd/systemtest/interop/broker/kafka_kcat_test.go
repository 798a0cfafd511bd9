package broker_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/cloudevents/sdk-go/v2/binding/spec"
	"github.com/cloudevents/sdk-go/v2/event"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"holon/modules/broker"
)

func runKcat(t *testing.T, addr, input string, args ...string) []byte {
	t.Helper()
	if _, err := exec.LookPath("kcat"); err != nil && os.Getenv("CI") == "" {
		t.Skip("kcat is not installed")
	}
	ctx, cancel := context.WithTimeout(t.Context(), kafkaTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "kcat", append([]string{"-b", addr, "-q"}, args...)...)
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	cmd.Env = append(os.Environ(), "KCAT_CONFIG="+os.DevNull) // ignore the user's own settings
	out, err := cmd.Output()
	require.NoError(t, err, stderr.String())
	return out
}

type kcatRecord struct {
	Partition    int
	Key, Payload string
	// Headers has alternating names and values.
	Headers []string
}

func readWithKcat(t *testing.T, addr, topic string) map[string]kcatRecord {
	t.Helper()
	byKey := map[string]kcatRecord{}
	for line := range bytes.Lines(runKcat(t, addr, "", "-C", "-t", topic, "-e", "-J", "-X", "check.crcs=true", "-X", "fetch.wait.max.ms=10")) {
		var r kcatRecord
		require.NoError(t, json.Unmarshal(line, &r))
		byKey[r.Key] = r
	}
	return byKey
}

// event decodes the record with the CloudEvents SDK, following the Kafka protocol binding.
func (r kcatRecord) event(t *testing.T) event.Event {
	t.Helper()
	headers := map[string]string{}
	for i := 0; i < len(r.Headers); i += 2 {
		headers[r.Headers[i]] = r.Headers[i+1]
	}
	e := event.New()
	if strings.HasPrefix(headers["content-type"], event.ApplicationCloudEventsJSON) {
		require.NoError(t, json.Unmarshal([]byte(r.Payload), &e))
	} else {
		version := spec.WithPrefix("ce_").Version(headers["ce_specversion"])
		require.NotNil(t, version)
		for name, value := range headers {
			require.NoError(t, version.SetAttribute(e.Context, name, value))
		}
		require.NotContains(t, headers, "ce_datacontenttype")
		e.SetDataContentType(headers["content-type"])
		e.DataEncoded = []byte(r.Payload)
	}
	require.NoError(t, e.Validate())
	require.Equal(t, e.Extensions()["traceparent"], headers["traceparent"])
	return e
}

func TestKafkaIsReadByKcat(t *testing.T) {
	t.Parallel()
	_, addr := kafkaCluster(t, kfake.NumBrokers(3), kfake.SeedTopics(7, "java", "none", "gzip", "snappy", "lz4", "zstd"))
	keys := append(kafkaKeys("order-", 40), "größe")
	runKcat(t, addr, strings.Join(keys, ":x\n")+":x\n", "-P", "-t", "java", "-K", ":", "-X", "partitioner=murmur2")
	java := readWithKcat(t, addr, "java")
	require.Len(t, java, len(keys))

	for codec, mode := range map[string]broker.Mode{
		"none": broker.Binary, "gzip": broker.Structured, "snappy": broker.Binary, "lz4": broker.Structured, "zstd": broker.Binary,
	} {
		t.Run(codec, func(t *testing.T) {
			t.Parallel()
			sent := kafkaEvents(keys...)
			require.NoError(t, kafkaSender(t, addr, fmt.Sprintf("topic: %s, compression: %[1]s, mode: %s", codec, mode)).Send(t.Context(), sent))
			read := readWithKcat(t, addr, codec)
			require.Len(t, read, len(keys))
			for _, want := range sent {
				r := read[want.Key()]
				require.Equal(t, java[want.Key()].Partition, r.Partition)
				require.Equal(t, mode == broker.Binary, r.Payload == string(want.Data))
				got, err := json.Marshal(r.event(t))
				require.NoError(t, err)
				require.JSONEq(t, string(want.Structured()), string(got))
			}
		})
	}
}

func TestKafkaReadsWhatKcatWrites(t *testing.T) {
	t.Parallel()
	_, addr := kafkaCluster(t, kfake.SeedTopics(1, "in"))
	write := func(line string, args ...string) {
		runKcat(t, addr, line+"\n", append([]string{"-P", "-t", "in", "-K", "|"}, args...)...)
	}
	const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	write(`a|{"n":1}`, "-H", "ce_specversion=1.0", "-H", "ce_id=1", "-H", "ce_source=bank", "-H", "ce_type=paid",
		"-H", "Content-Type=application/json", "-H", "traceparent="+parent, "-H", "other=x")
	write(`b|{"specversion":"1.0","id":"2","source":"bank","type":"paid","data":{"n":2}}`, "-z", "gzip",
		"-H", "content-type=application/cloudevents+json; charset=UTF-8")
	write("tombstone|", "-Z")
	write(`c|{"n":3}`)

	messages := kafkaReceive(t, addr, kafkaInletSettings, nil).awaitMessages(t, 4)
	require.True(t, messages[2].Tombstone)
	messages = slices.Delete(messages, 2, 3)
	require.Equal(t, "application/json", messages[0].ContentType)
	require.Regexp(t, `^in/0/3@\d+$`, messages[2].ID)
	for i, want := range []map[string]string{
		{"specversion": "1.0", "id": "1", "source": "bank", "type": "paid", "partitionkey": "a", "traceparent": parent},
		{"specversion": "1.0", "id": "2", "source": "bank", "type": "paid", "partitionkey": "b"},
		{"id": messages[2].ID, "source": "", "partitionkey": "c"},
	} {
		e, err := messages[i].Event()
		require.NoError(t, err)
		require.Equal(t, broker.Event{Attributes: want, Data: fmt.Appendf(nil, `{"n":%d}`, i+1)}, e)
	}
}
