package inlets

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/propagation"
	"go.uber.org/goleak"

	"holon/modules/broker"
	"holon/transport/contract"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/peers/wire"
	"holon/transport/runtime/testkit/formatstest"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// Tests that need a running node are in modules/inlets_*_test.go. Here they would make Go compile the kernel and the gateway again.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// scriptedBroker is a broker whose Receive calls a function of the test with the number of the call.
type scriptedBroker struct {
	calls   []time.Time
	receive func(ctx context.Context, call int, sink broker.Sink) error
}

func (*scriptedBroker) String() string                             { return "the broker" }
func (*scriptedBroker) Shared() bool                               { return true }
func (s *scriptedBroker) Open(broker.Env) (broker.Receiver, error) { return s, nil }

func (s *scriptedBroker) Receive(ctx context.Context, sink broker.Sink) error {
	s.calls = append(s.calls, time.Now())
	return s.receive(ctx, len(s.calls), sink)
}

func TestReceiveIsCalledAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var log bytes.Buffer
		var states []string
		in, client := new(inlet), new(scriptedBroker)
		in.Source = client
		client.receive = func(ctx context.Context, call int, sink broker.Sink) error {
			states = append(states, in.state().State+" "+in.state().Reason)
			switch call {
			case 1:
				panic("boom")
			case 2:
				return nil
			case 4: // a connection that does not last
				sink.Connected()
			case 9:
				sink.Connected()
				_ = wake.Sleep(ctx, time.Minute)
			case 10:
				stop()
			}
			return errors.New("refused\nby the broker")
		}
		r := &brokerReceiver{messageWriter: &messageWriter{inlet: in, env: broker.Env{Log: slog.New(slog.NewTextHandler(&log, nil))}}, hub: new(Hub), client: client}
		var running sync.WaitGroup
		running.Go(func() { r.run(ctx) })
		running.Wait()

		var pauses []string
		for i, at := range client.calls[1:] {
			pauses = append(pauses, at.Sub(client.calls[i]).String())
		}
		require.Equal(t, []string{"250ms", "500ms", "1s", "2s", "4s", "8s", "10s", "10s", "1m0.25s"}, pauses)
		require.Equal(t, []string{
			"connecting ", "failing the broker's client panicked: boom", "failing the connection to the broker has ended", "failing refused; by the broker",
		}, states[:4])
		require.Equal(t, 2, strings.Count(log.String(), "cannot receive"), "one for each of the two faults")
		require.Equal(t, 1, strings.Count(log.String(), "receives again"))
	})
}

type namedEvent struct{ Name string }

var topic = contract.Topic[namedEvent]{Name: "pay.named", Schema: 1, Key: func(n namedEvent) string { return n.Name }}

// recordingLog is a delivery.ArrivalLog that records its calls. Each write waits for its result on release.
type recordingLog struct {
	release chan error
	writes  [][]*delivery.Arrival
	// retention is the age limit of the last call of ForgetReceipts.
	retention atomic.Int64
}

func (r *recordingLog) Receive(_ context.Context, batch []*delivery.Arrival, _ func(*delivery.Arrival, []model.Delivery)) error {
	r.writes = append(r.writes, batch)
	return <-r.release
}

func (r *recordingLog) ForgetReceipts(_ context.Context, before time.Time, _ int) (int, error) {
	r.retention.Store(int64(time.Since(before)))
	return 0, nil
}

func (*recordingLog) ForgetReceiptsOf(context.Context, []string, time.Time, int) (int, error) {
	return 0, errors.New("the module has no broker")
}

func (r *recordingLog) sizes() (sizes []int) {
	for _, w := range r.writes {
		sizes = append(sizes, len(w))
	}
	return sizes
}

// openHook is a broker.Hook that accepts every request.
type openHook struct{}

func (openHook) String() string { return "no signature" }

func (openHook) Open(broker.Env) (broker.Verifier, error) {
	return func(h http.Header, body []byte) (broker.Message, error) {
		return broker.Message{ID: h.Get("Id"), Body: body}, nil
	}, nil
}

// newRecordedRun returns an open run with one hook.
func newRecordedRun(t *testing.T) (*ModuleInlets, *recordingLog) {
	t.Helper()
	log, registry, store := slog.New(slog.DiscardHandler), prometheus.NewRegistry(), &recordingLog{release: make(chan error)}
	metrics, err := delivery.NewMetrics(registry)
	require.NoError(t, err)
	topics := []contract.AnyTopic{topic}
	outbox, err := delivery.NewOutbox(delivery.OutboxParams{
		Module: "pay", Topics: topics, Settings: model.DefaultSettings(), Free: func() (int64, error) { return 1 << 40, nil }, Log: log, Metrics: metrics,
		Ports: &model.Ports{History: model.NoHistory{}},
	})
	require.NoError(t, err)
	hub, err := NewHub([]broker.Inlet{{Name: "bank", Module: "pay", Topic: topic.Name, Hook: openHook{}}}, registry)
	require.NoError(t, err)
	run, err := hub.NewModuleInlets(ModuleInletsParams{Topics: topics, Outbox: outbox, Store: store, Env: broker.Env{Log: log}})
	require.NoError(t, err)
	require.NoError(t, run.Open())
	return run, store
}

func TestRequestsShareATransaction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		run, store := newRecordedRun(t)
		results := make(chan error, 10)
		for range cap(results) {
			go func() {
				_, err := run.hooks[0].handle(t.Context(), webhookRequest{Header: []headerField{{"Id", []byte("1")}}, Body: []byte(`{"Name":"ada"}`)})
				results <- err
			}()
			synctest.Wait()
		}
		require.Empty(t, results, "nothing is stored yet")
		store.release <- nil
		require.NoError(t, <-results)
		store.release <- errors.New("a bad sector")
		for range 9 {
			require.Equal(t, status.Unavailable, status.CodeOf(<-results))
		}
		require.Equal(t, []int{1, 9}, store.sizes())
	})
}

func TestLargeBatchIsSplitIntoTransactions(t *testing.T) {
	t.Parallel()
	run, store := newRecordedRun(t)
	close(store.release)
	small := &delivery.Arrival{Event: model.Event{Topic: topic.Name}}
	large := &delivery.Arrival{Event: model.Event{Topic: topic.Name, Data: make([]byte, model.MaxPayload)}}
	_, err := run.hooks[0].write(t.Context(), slices.Concat(slices.Repeat([]*delivery.Arrival{small}, 600), slices.Repeat([]*delivery.Arrival{large}, 20)))
	require.NoError(t, err)
	require.Equal(t, []int{512, 88 + 16, 4}, store.sizes())
}

func TestWebhookIDsOutliveStripesResends(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		run, store := newRecordedRun(t)
		run.Start()
		defer run.Stop()
		require.NoError(t, wake.Sleep(t.Context(), 11*time.Minute))
		require.InDelta(t, 31*24, time.Duration(store.retention.Load()).Hours(), 0.5)
	})
}

func TestRequestOfAnEarlierGateway(t *testing.T) {
	t.Parallel()
	run, store := newRecordedRun(t)
	close(store.release)
	d, err := dispatch.New(dispatch.Params{Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
	require.NoError(t, err)
	methods, handlers := run.WebhookRPCMethods()
	require.NoError(t, d.Register(contract.Contract{Module: "pay", Methods: methods}, handlers...))
	d.Serve("pay")
	request := &wire.Request{Method: "pay.bank#hook", Caller: "gateway", Body: formatstest.LoadMessagesOfRelease(t, "ef92411")["hook"]}
	require.NoError(t, d.HandleRequest(t.Context(), request, new(bytes.Buffer)))
	require.Equal(t, [2]string{"1", "ada"}, [2]string{store.writes[0][0].ID, store.writes[0][0].Event.Key})
	request.Caller = "order"
	require.Equal(t, status.PermissionDenied, status.CodeOf(d.HandleRequest(t.Context(), request, new(bytes.Buffer))))
}

func FuzzRead(f *testing.F) {
	adapters := broker.BuiltInAdapters()
	delete(adapters, "debezium") // it would refuse all these messages
	c, err := newMessageConverter(broker.Inlet{
		Name: "in", Types: map[string]string{"": topic.Name, "t": topic.Name}, Adapters: slices.Collect(maps.Values(adapters)),
	}, []contract.AnyTopic{topic}, nil, slog.New(slog.DiscardHandler))
	require.NoError(f, err)
	f.Add("1", "k", []byte(`{"Name":"a\u0000"}`))
	f.Add("", "\xff", []byte("\xff\x00"))
	f.Add("1", "", []byte(`{"specversion":"1.0","id":"\u0000","source":"s","type":"t","data_base64":"e30="}`))
	f.Add("1", "\x00\x00\x00\x00\x01{}", []byte(`{"schema":null,"payload":"{\"Name\":\"a\"}"}`))
	f.Fuzz(func(t *testing.T, id, key string, body []byte) {
		a, _ := c.convert(broker.Message{ID: id, Key: key, Body: body})
		if a == nil {
			require.Contains(t, string(body), "null", "only a tombstone is ignored")
			return
		}
		for _, text := range []string{a.Source, a.ID, a.Event.Key, a.Event.Cause} {
			require.True(t, utf8.ValidString(text) && !strings.Contains(text, "\x00"), "%q", text)
		}
		require.LessOrEqual(t, max(len(a.Source), len(a.ID), len(a.Event.Key)), 512)
		require.NotEmpty(t, a.Event.Key)
		require.True(t, utf8.Valid(a.Event.Data))
		require.Equal(t, a.Inlet == "in", json.Valid(a.Event.Data), "only what may have an effect has the message's receipt")
		require.True(t, a.Reason != "" || a.ID != "" && a.Inlet == "in")
	})
}

func TestWebhookEventContinuesATrace(t *testing.T) {
	t.Parallel()
	const ofRequest = "00-11111111111111111111111111111111-00f067aa0ba902b7-00"
	const ofSender = "00-22222222222222222222222222222222-00f067aa0ba902b7-01"
	ctx := propagation.TraceContext{}.Extract(t.Context(), propagation.MapCarrier{"traceparent": ofRequest})
	for inMessage, want := range map[string]string{"": ofRequest, "00-invalid": ofRequest, ofSender: ofSender} {
		require.Equal(t, want, traceparentOf(ctx, inMessage))
	}
}
