package modules_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/broker"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
)

// registryPrefix is what Confluent's serializers write before the JSON of schema 12.
const registryPrefix = "\x00\x00\x00\x00\x0c"

func connectEnvelope(payload string) string {
	return `{"schema":{"type":"string","optional":true,"name":"io.debezium.data.Json"},"payload":` + payload + `}`
}

// kafkaRecord is a message as the Kafka receiver passes it on. headers has names and values in turn.
func kafkaRecord(offset int, key, value string, headers ...string) broker.Message {
	m := broker.Message{ID: fmt.Sprintf("in/0/%d@1", offset), Key: key, Body: []byte(value), Headers: map[string]string{}}
	for i := 0; i < len(headers); i += 2 {
		m.Headers[headers[i]] = headers[i+1]
	}
	return m
}

func tombstone(offset int, key string) broker.Message {
	m := kafkaRecord(offset, key, "")
	m.Body, m.Tombstone = nil, true
	return m
}

func builtInAdapters(names ...string) (adapters []broker.Adapter) {
	for _, name := range names {
		adapters = append(adapters, broker.BuiltInAdapters()[name])
	}
	return adapters
}

func TestMessagesOfOtherSystemsAreAdapted(t *testing.T) {
	t.Parallel()
	n := startInletNode(t, nodeSetup{change: func(p *kernel.Placement) {
		p.Inlets[0].Adapters = builtInAdapters("schema-registry", "connect", "tombstones")
	}})
	n.store(t,
		kafkaRecord(1, "", registryPrefix+`{"account":"ada","n":1}`),
		kafkaRecord(2, "", `"{\"account\":\"ada\",\"n\":2}"`),
		kafkaRecord(3, "", connectEnvelope(`{"account":"ada","n":3}`)),
		kafkaRecord(4, "", connectEnvelope(`"{\"account\":\"ada\",\"n\":4}"`)),
		kafkaRecord(5, "", `{"account":"ada","n":5,"schema":1,"payload":2}`), // not an envelope
		tombstone(6, "ada"),
		tombstone(7, registryPrefix+`"ada"`),
		kafkaRecord(8, connectEnvelope(`"ada"`), `{"schema":null,"payload":null}`),
	)
	n.awaitDeliveries(t)
	require.Equal(t, []payment{{"ada", 1}, {"ada", 2}, {"ada", 3}, {"ada", 4}, {"ada", 5}, {}, {}, {}}, n.booked.all())
	for _, attributes := range n.attributes.all()[5:] {
		require.Equal(t, [2]string{"tombstone", "ada"}, [2]string{attributes["type"], attributes["subject"]})
	}
}

func TestIDHeaderMakesRepeatsCountOnce(t *testing.T) {
	t.Parallel()
	for _, header := range []string{"id", "_watermill_message_uuid"} {
		n := startInletNode(t, nodeSetup{change: func(p *kernel.Placement) { p.Inlets[0].IDHeader = strings.ToUpper(header) }})
		const data = `{"account":"ada","n":1}`
		fromRabbit, withoutHeader := kafkaRecord(0, "", `{"account":"ada","n":2}`, header, "b"), kafkaRecord(3, "", data)
		fromRabbit.ID = ""
		n.store(t, kafkaRecord(1, "", data, header, "a"), kafkaRecord(2, "", data, header, "a"), fromRabbit, fromRabbit, withoutHeader, withoutHeader, tombstone(4, "ada"))
		n.awaitDeliveries(t)
		require.Equal(t, []payment{{"ada", 1}, {"ada", 2}}, n.booked.all())
		require.Equal(t, [4]int64{2, 3, 1, 1}, n.counts())
		require.Contains(t, n.entries(t, model.Parked)[0].Reason, "check inlets.bank.id_header")
	}
}

func TestHandlersReadTheAttributesOfAnEventWithoutData(t *testing.T) {
	onBothEngines(t, func(t *testing.T, s nodeSetup) {
		n := startInletNode(t, s)
		want := map[string]string{
			"specversion": "1.0", "id": "1", "source": "/crm", "type": "user.deleted", "subject": "users/7", "time": "2026-03-01T09:30:00Z", "shop": "größer & \x00",
		}
		structured := `{"specversion":"1.0","id":"1","source":"/crm","type":"user.deleted","subject":"users/7","time":"2026-03-01T09:30:00Z","shop":"größer & \u0000"}`
		n.store(t, broker.Message{ContentType: broker.StructuredType, Body: []byte(structured)}, broker.Message{Attributes: want})
		n.awaitDeliveries(t)
		require.Equal(t, [4]int64{1, 1, 0, 0}, n.counts(), "both modes give the same event")
		require.Equal(t, []payment{{}}, n.booked.all())
		require.Equal(t, []map[string]string{want}, n.attributes.all())
		require.Equal(t, "users/7", n.entries(t, "")[0].Event.Key)
	})
}

// adaptCSV takes messages such as "ada;7".
func adaptCSV(m broker.Message) (broker.Message, error) {
	switch account, amount, found := strings.Cut(string(m.Body), ";"); {
	case account == "heartbeat":
		return m, broker.ErrIgnore
	case account == "boom":
		clear(m.Body)
		panic("a bug")
	case !found && m.Headers["format"] == "csv":
		return m, errors.New("no semicolon")
	case found:
		m.Body = fmt.Appendf(nil, `{"account":%q,"n":%s}`, account, amount)
	}
	return m, nil
}

func TestParkedMessagesAreRetriedWhenTheirShapeIsKnown(t *testing.T) {
	onBothEngines(t, func(t *testing.T, s nodeSetup) {
		s.dir, s.ledger = t.TempDir(), new(ledger)
		large := `{"account":"ada","n":5}` + strings.Repeat(" ", 300<<10)
		batch := []broker.Message{
			kafkaRecord(1, "", registryPrefix+`{"account":"ada","n":1}`, "id", "a"),
			kafkaRecord(2, "", registryPrefix+`{"account":"ada","n":1}`, "id", "a"),
			kafkaRecord(3, "", connectEnvelope(`{"account":"ada","n":2}`), "id", "b"),
			kafkaRecord(4, "", "ada;3", "id", "\xff\x00"),
			{Body: []byte("ada;4")},
			kafkaRecord(5, "", large, "id", "d"),
			kafkaRecord(6, "", "heartbeat", "id", "e"),
			kafkaRecord(7, "", "ada", "id", "f", "format", "csv"),
			kafkaRecord(8, "", "boom", "id", "g"),
		}
		n := startInletNode(t, s)
		n.store(t, batch...)
		parked := n.entries(t, model.Parked)
		require.Len(t, parked, len(batch))
		require.Contains(t, parked[0].Reason, "set inlets.bank.adapters to [schema-registry]")
		require.Contains(t, parked[2].Reason, "set inlets.bank.adapters to [connect]")
		n.stop(t)

		s.change = func(p *kernel.Placement) {
			p.Inlets[0].Adapters, p.Inlets[0].IDHeader, p.Inlets[0].MaxBytes = append(builtInAdapters("schema-registry", "connect"), adaptCSV), "id", 1<<20
		}
		n = startInletNode(t, s)
		retried, err := n.host.Events().Retry(t.Context(), model.Filter{State: model.Parked})
		require.NoError(t, err)
		require.Equal(t, len(batch), retried)
		n.awaitDeliveries(t)
		want := []payment{{"ada", 1}, {"ada", 2}, {"ada", 3}, {"ada", 4}, {"ada", 5}}
		require.Equal(t, want, n.booked.all())
		parked = n.entries(t, model.Parked)
		require.Len(t, parked, 2)
		require.Equal(t, "an adapter refused the message: no semicolon", parked[0].Reason)
		require.Equal(t, "an adapter panicked: a bug", parked[1].Reason)

		// Neither the broker's repeat nor a replay of the parked events has a second effect.
		n.store(t, batch[0], batch[2], kafkaRecord(9, "", "boom", "id", "h"))
		_, _, err = n.host.Events().Replay(t.Context(), model.Filter{Subscriber: ledgerSubscriber.Name, Key: "inlet.bank"})
		require.NoError(t, err)
		n.awaitDeliveries(t)
		require.Equal(t, want, n.booked.all())
		parked = n.entries(t, model.Parked)
		require.Equal(t, "parked message: header.id=h&id=in%2F0%2F9%401&inlet=bank\nboom", n.payload(t, parked[len(parked)-1]), "the adapter has changed only its copy")
	})
}

// TestTombstonesFollowTheirRows sends rows and their deletions with keys in Debezium's form.
func TestTombstonesFollowTheirRows(t *testing.T) {
	onBothEngines(t, func(t *testing.T, s nodeSetup) {
		var table sync.Map
		var deleted atomic.Int64
		insert := func(_ context.Context, p payment) error {
			table.Store(fmt.Sprintf(`{"account":%q}`, p.Account), p)
			return nil
		}
		remove := func(ctx context.Context, _ payment) error {
			if _, found := table.LoadAndDelete(events.AttributesOf(ctx)["subject"]); found {
				deleted.Add(1)
			}
			return nil
		}
		for kind, handlers := range map[string][]any{
			"On": {modules.On(paid, insert), modules.On(refunded, remove)}, "Job": {modules.Job(paid, insert), modules.Job(refunded, remove)},
		} {
			s.change = func(p *kernel.Placement) {
				p.All[0] = kernel.Open(modules.New(contract.Contract{Module: "pay", Major: 1, Topics: []contract.AnyTopic{paid, refunded}},
					append(handlers, modules.Database(fstest.MapFS{}), modules.Inbound(paid, refunded))...))
				p.Inlets[0].Adapters, p.Inlets[0].Types = builtInAdapters("connect", "tombstones"), map[string]string{"tombstone": refunded.Name}
			}
			if s.database != "" {
				s.database = postgrestest.Database(t)
			}
			n := startInletNode(t, s)
			var records []broker.Message
			for i := range 200 {
				row := connectEnvelope(fmt.Sprintf(`{"account":"r%d"}`, i))
				records = append(records, kafkaRecord(2*i, row, row), tombstone(2*i+1, row))
			}
			n.store(t, records...)
			n.awaitDeliveries(t)
			require.EqualValues(t, 200, deleted.Swap(0), kind)
		}
	})
}
