package inlets

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"holon/modules/broker"
	"holon/transport/contract"
	"holon/transport/events"
)

// scripted is a broker whose Receive is a function of the number of the call.
type scripted struct {
	calls   []time.Time
	receive func(ctx context.Context, call int, sink broker.Sink) error
}

func (*scripted) String() string                             { return "the broker" }
func (*scripted) Shared() bool                               { return true }
func (s *scripted) Open(broker.Env) (broker.Receiver, error) { return s, nil }

func (s *scripted) Receive(ctx context.Context, sink broker.Sink) error {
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
		in, client := new(inlet), new(scripted)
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
				sleep(ctx, time.Minute)
			case 10:
				stop()
			}
			return errors.New("refused\nby the broker")
		}
		r := &receiver{feed: &feed{inlet: in, log: slog.New(slog.NewTextHandler(&log, nil))}, hub: new(Hub), client: client}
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

func FuzzRead(f *testing.F) {
	type named struct{ Name string }
	topic := contract.Topic[named]{Name: "m.named", Schema: 1, Key: func(n named) string { return n.Name }}
	r, err := newReader(broker.Inlet{Name: "in", Types: map[string]string{"": topic.Name, "t": topic.Name}}, []contract.AnyTopic{topic}, nil)
	require.NoError(f, err)
	f.Add("1", "k", []byte(`{"Name":"a\u0000"}`))
	f.Add("", "\xff", []byte("\xff\x00"))
	f.Add("1", "", []byte(`{"specversion":"1.0","id":"\u0000","source":"s","type":"t","data_base64":"e30="}`))
	f.Fuzz(func(t *testing.T, id, key string, body []byte) {
		a := r.read(broker.Message{ID: id, Key: key, Body: body})
		for _, text := range []string{a.Source, a.ID, a.Event.Key, a.Event.Cause} {
			require.True(t, utf8.ValidString(text) && !strings.Contains(text, "\x00"), "%q", text)
		}
		require.LessOrEqual(t, max(len(a.Source), len(a.ID), len(a.Event.Key)), maxText)
		require.NotEmpty(t, a.Event.Key)
		require.True(t, utf8.Valid(a.Event.Data) && len(a.Event.Data) <= events.MaxPayload)
		require.Equal(t, a.Inlet == "in", json.Valid(a.Event.Data), "only what may have an effect has the message's receipt")
		require.True(t, a.Reason != "" || a.ID != "" && a.Inlet == "in")
	})
}
