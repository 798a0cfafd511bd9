package broker_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// connectWorker is a worker of Kafka Connect with Debezium's connector for PostgreSQL. It keeps its connectors and their offsets in Kafka.
type connectWorker struct {
	// owner is the test whose end stops the worker, even if a subtest has restarted it.
	owner testing.TB
	addr  string
	// settings take effect at the next start.
	settings javaProperties
	process  *nodetest.Node
}

func startConnectWorker(t testing.TB, k *apacheKafka) *connectWorker {
	t.Helper()
	w := &connectWorker{owner: t, addr: nodetest.ReserveAddr(t)}
	w.settings = javaProperties{
		"bootstrap.servers": strings.Join(k.addrs(), ","),
		"listeners":         "http://" + w.addr,
		"group.id":          "connect",
		"key.converter":     "org.apache.kafka.connect.json.JsonConverter",
		"value.converter":   "org.apache.kafka.connect.json.JsonConverter",

		"config.storage.topic":              "connect-configs",
		"offset.storage.topic":              "connect-offsets",
		"status.storage.topic":              "connect-status",
		"config.storage.replication.factor": "-1",
		"offset.storage.replication.factor": "-1",
		"status.storage.replication.factor": "-1",

		// Offsets are saved only when a connector stops, so the connector surely repeats its work after a kill.
		"offset.flush.interval.ms": "3600000",

		// These make the worker smaller, and shorten the tests' waits.
		"plugin.discovery":                 "service_load",
		"offset.storage.partitions":        "1",
		"status.storage.partitions":        "1",
		"session.timeout.ms":               "6000",
		"heartbeat.interval.ms":            "1000",
		"scheduled.rebalance.max.delay.ms": "0",
	}
	w.start(t)
	return w
}

// start starts the worker, and waits until it takes requests.
func (w *connectWorker) start(t testing.TB) {
	t.Helper()
	w.process = nodetest.StartProcess(w.owner, javaCommand(t, "org.apache.kafka.connect.cli.ConnectDistributed", w.settings.write(w.owner)))
	await(t, "Kafka Connect", func() error {
		require.False(t, w.process.Exited(), "Kafka Connect has exited")
		return w.request(t.Context(), http.MethodGet, "/health", nil)
	})
}

// stop shuts the worker down as an operator does, so it first saves the connectors' offsets.
func (w *connectWorker) stop() {
	w.process.Signal(syscall.SIGTERM)
	w.process.Wait()
}

// addConnector creates a connector that reads the database at a URL. Its name is also that of its replication slot.
func (w *connectWorker) addConnector(t testing.TB, name, database string, settings map[string]string) {
	t.Helper()
	source, err := url.Parse(database)
	require.NoError(t, err)
	settings = maps.Clone(settings)
	settings["database.hostname"] = source.Hostname()
	settings["database.port"] = source.Port()
	settings["database.user"] = source.User.Username()
	settings["database.password"], _ = source.User.Password()
	settings["database.dbname"] = strings.TrimPrefix(source.Path, "/")
	settings["slot.name"] = name
	require.NoError(t, w.request(t.Context(), http.MethodPut, "/connectors/"+name+"/config", settings))
}

func (w *connectWorker) request(ctx context.Context, method, path string, body any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, method, "http://"+w.addr+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if text, err = io.ReadAll(response.Body); response.StatusCode/100 != 2 {
		return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	}
	return err
}
