package broker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"holon/configs/runtime/loader"
	"holon/modules/broker"
	"holon/modules/broker/kafka"
	"holon/transport/runtime/delivery/model"
)

// kafkaTimeout ends a test that hangs.
const kafkaTimeout = time.Minute

// kafkaCluster starts kfake in this process, with one broker by default.
func kafkaCluster(t *testing.T, options ...kfake.Opt) (cluster *kfake.Cluster, addr string) {
	t.Helper()
	cluster, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1), kfake.GroupMinSessionTimeout(time.Millisecond)}, options...)...)
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	return cluster, cluster.ListenAddrs()[0]
}

// kafkaConfigFile writes a configuration file whose group kafka has the given YAML fields, and returns its path.
func kafkaConfigFile(t *testing.T, fields string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "holon.yaml")
	require.NoError(t, os.WriteFile(file, []byte("kafka: {"+fields+"}\n"), 0o600))
	return file
}

func kafkaLoadSettings(file string, into any) error {
	_, err := loader.Load(loader.Sources{File: file}, []string{"kafka"}, loader.Section{Key: "kafka", Into: into})
	return err
}

var kafkaEnv = broker.Env{Name: "test", Program: "shop", Node: "a", Log: slog.New(slog.DiscardHandler)}

func kafkaSender(t *testing.T, addr, fields string) broker.Sender {
	t.Helper()
	return kafkaSenderIn(t, kafkaEnv, addr, fields)
}

func kafkaSenderIn(t *testing.T, env broker.Env, addr, fields string) broker.Sender {
	t.Helper()
	settings := kafka.Kind().Target()
	require.NoError(t, kafkaLoadSettings(kafkaConfigFile(t, fmt.Sprintf("brokers: [%q], %s", addr, fields)), settings))
	sender, err := settings.Open(env)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sender.Close()) })
	return sender
}

// kafkaEvents returns an event for each key.
func kafkaEvents(keys ...string) (all []broker.Event) {
	for i, key := range keys {
		all = append(all, broker.Event{Data: fmt.Appendf(nil, `{"n":%d}`, i), Attributes: map[string]string{
			"specversion": "1.0", "id": "id-" + key, "source": "shop/order", "type": "order.created", "subject": key, "partitionkey": key,
			"time": "2026-01-02T03:04:05Z", "datacontenttype": "application/json",
			"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
		}})
	}
	return all
}

func kafkaKeys(prefix string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint(prefix, i))
	}
	return keys
}

// kafkaSend sends a batch, and returns the result of each event. It fails the test if Send times out.
func kafkaSend(t *testing.T, sender broker.Sender, batch []broker.Event) []error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), kafkaTimeout)
	defer cancel()
	err := sender.Send(ctx, batch)
	require.NoError(t, ctx.Err())
	if partial, ok := errors.AsType[*model.PartialError](err); ok {
		return partial.Errs
	}
	return slices.Repeat([]error{err}, len(batch))
}

// requireKafkaFault requires an error that does not count against the event. The text must be in the first 200 characters, which
// operators see.
func requireKafkaFault(t *testing.T, err error, text string) {
	t.Helper()
	require.Error(t, err)
	require.Contains(t, fmt.Sprintf("%.200s", err), text)
	require.NotErrorAs(t, err, new(*model.RefusedError))
}

// kafkaLog is a log destination that buffers lines, and drops them when it is full.
type kafkaLog chan string

func (l kafkaLog) Write(line []byte) (int, error) {
	select {
	case l <- string(line):
	default:
	}
	return len(line), nil
}

func kafkaEnvWithLog() (broker.Env, kafkaLog) {
	env, logged := kafkaEnv, make(kafkaLog, 100)
	env.Log = slog.New(slog.NewTextHandler(logged, nil))
	return env, logged
}

// requireNext waits for the next line, and requires that it has all the texts.
func (l kafkaLog) requireNext(t *testing.T, texts ...string) {
	t.Helper()
	select {
	case line := <-l:
		for _, text := range texts {
			require.Contains(t, line, text)
		}
	case <-time.After(kafkaTimeout):
		require.FailNow(t, "nothing was logged", "%q", texts)
	}
}

// requireNoMore requires that all lines have been taken.
func (l kafkaLog) requireNoMore(t *testing.T) {
	t.Helper()
	select {
	case line := <-l:
		require.FailNow(t, "an unexpected line was logged", line)
	default:
	}
}

// kafkaMember runs Receive as a member of a consumer group, and records the messages that Receive stores.
type kafkaMember struct {
	connected, ended chan struct{}
	cancel           context.CancelFunc
	err              error
	// permits, unless nil, makes each Store wait for a value.
	permits chan struct{}
	logged  kafkaLog

	mu      sync.Mutex
	offered []broker.Message
}

func kafkaReceive(t *testing.T, addr, fields string, permits chan struct{}) *kafkaMember {
	t.Helper()
	return kafkaReceiveWithPositions(t, nil, addr, fields, permits)
}

func kafkaReceiveWithPositions(t *testing.T, positions broker.Positions, addr, fields string, permits chan struct{}) *kafkaMember {
	t.Helper()
	settings := kafka.Kind().Source()
	require.NoError(t, kafkaLoadSettings(kafkaConfigFile(t, fmt.Sprintf("brokers: [%q], %s", addr, fields)), settings))
	env, logged := kafkaEnvWithLog()
	env.Positions = positions
	receiver, err := settings.Open(env)
	require.NoError(t, err)
	require.True(t, receiver.Shared())
	ctx, cancel := context.WithCancel(t.Context())
	m := &kafkaMember{connected: make(chan struct{}), ended: make(chan struct{}), cancel: cancel, permits: permits, logged: logged}
	go func() {
		defer close(m.ended)
		m.err = receiver.Receive(ctx, m)
	}()
	t.Cleanup(m.stop)
	return m
}

func (m *kafkaMember) Connected() { close(m.connected) }

func (m *kafkaMember) Store(ctx context.Context, batch []broker.Message) error {
	m.mu.Lock()
	m.offered = append(m.offered, batch...)
	m.mu.Unlock()
	if m.permits == nil {
		return nil
	}
	select {
	case <-m.permits:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (m *kafkaMember) stop() {
	m.cancel()
	<-m.ended
}

func (m *kafkaMember) messages() []broker.Message {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.offered)
}

// awaitMessages waits until Store has been called with at least n messages, and returns them all.
func (m *kafkaMember) awaitMessages(t *testing.T, n int) []broker.Message {
	t.Helper()
	kafkaEventually(t, func() bool { return len(m.messages()) >= n })
	return m.messages()
}

func (m *kafkaMember) awaitConnected(t *testing.T) {
	t.Helper()
	select {
	case <-m.connected:
	case <-m.ended:
		require.FailNow(t, "Receive has ended", "%v", m.err)
	case <-time.After(kafkaTimeout):
		require.FailNow(t, "the receiver has not connected")
	}
}

func (m *kafkaMember) awaitFailure(t *testing.T) error {
	t.Helper()
	select {
	case <-m.ended:
	case <-time.After(kafkaTimeout):
		require.FailNow(t, "Receive has not failed")
	}
	return m.err
}

// kafkaEventually polls done until it returns true. It calls done in the test's goroutine, so done may use require.
func kafkaEventually(t *testing.T, done func() bool) {
	t.Helper()
	tick, end := time.Tick(10*time.Millisecond), time.After(kafkaTimeout)
	for !done() {
		select {
		case <-tick:
		case <-end:
			require.FailNow(t, "the condition was never met")
		}
	}
}

// awaitSendFault sends an event again and again, as a node would, until the reason has the text.
func awaitSendFault(t *testing.T, sender broker.Sender, text string) {
	t.Helper()
	await(t, "the reason "+text, func() error {
		err := kafkaSend(t, sender, kafkaEvents("a"))[0]
		requireKafkaFault(t, err, "")
		return errorUnless(strings.Contains(fmt.Sprintf("%.200s", err), text), "the reason is: %w", err)
	})
}
