package inlets

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/broker"
	"holon/transport/contract"
)

type row struct {
	ID      int    `json:"id"`
	Account string `json:"account"`
}

// newConverter returns a converter whose default topic has the type E, and its log.
func newConverter[E any](t *testing.T, key func(E) string, adapters ...string) (*messageConverter, *strings.Builder) {
	t.Helper()
	in, log := broker.Inlet{Name: "bank", Topic: "pay.row", Types: map[string]string{"tombstone": topic.Name}}, new(strings.Builder)
	for _, name := range adapters {
		in.Adapters = append(in.Adapters, broker.BuiltInAdapters()[name])
	}
	c, err := newMessageConverter(in, []contract.AnyTopic{contract.Topic[E]{Name: in.Topic, Key: key}, topic},
		[]contract.Subscriber{{Name: "pay.jobs", Topics: []contract.AnyTopic{topic}}}, slog.New(slog.NewTextHandler(log, nil)))
	require.NoError(t, err)
	return c, log
}

func enveloped(payload string) string {
	return `{"schema":{"type":"struct"},"payload":` + payload + `}`
}

func cloudEvent(source, data string) []byte {
	return fmt.Appendf(nil, `{"specversion":"1.0","id":"name:shop;lsn:7","source":%q,"type":"change","data":%s}`, source, data)
}

func TestRowAndTombstoneShareAnEventKey(t *testing.T) {
	t.Parallel()
	byAccount := func(r row) string { return r.Account }
	for _, tc := range []struct {
		key             func(row) string
		recordKey, want string
		warns           bool
	}{
		{byAccount, enveloped(`{"account":"r1"}`), "r1", false},
		{byAccount, "r1", "r1", false},
		{func(r row) string { return fmt.Sprint(r.Account, "/", r.ID) }, `{"id":7,"account":"r1"}`, "r1/7", false},
		{func(r row) string { return fmt.Sprint(r.ID) }, `{"row_id":7}`, "7", false},
		{nil, `{"id":7}`, `{"id":7}`, false},
		{byAccount, `{"id":7}`, "r1", true},
		{byAccount, "\x00\x07", "r1", true},
	} {
		c, log := newConverter(t, tc.key, "connect", "tombstones")
		for _, m := range []broker.Message{{Body: []byte(enveloped(`{"id":7,"account":"r1"}`))}, {Tombstone: true}} {
			m.ID, m.Key = "1", tc.recordKey
			a, err := c.convert(m)
			require.NoError(t, err)
			require.Equal(t, tc.want, a.Event.Key)
		}
		require.Equal(t, tc.warns, strings.Contains(log.String(), "does not follow from its record key"), tc.recordKey)
		require.Contains(t, log.String(), "gets tombstones but not their rows")
	}
}

func TestTombstoneFromAnAdapterOfTheProgram(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		recordKey, subject, want string
		warns                    bool
	}{{`{"account":"r1"}`, "", "r1", false}, {`{"id":7}`, "", "r1", true}, {`{"account":"r1"}`, "chosen", "chosen", true}} {
		in, log := broker.Inlet{Name: "bank", Topic: "pay.row", Types: map[string]string{"deleted": topic.Name}}, new(strings.Builder)
		in.Adapters = []broker.Adapter{func(m broker.Message) (broker.Message, error) {
			if m.Tombstone {
				m.Tombstone, m.Attributes["type"], m.Attributes["subject"] = false, "deleted", tc.subject
			}
			return m, nil
		}}
		c, err := newMessageConverter(in, []contract.AnyTopic{contract.Topic[row]{Name: in.Topic, Key: func(r row) string { return r.Account }}, topic},
			[]contract.Subscriber{{Name: "pay.jobs", Topics: []contract.AnyTopic{topic}}}, slog.New(slog.NewTextHandler(log, nil)))
		require.NoError(t, err)
		_, err = c.convert(broker.Message{ID: "1", Key: tc.recordKey, Body: []byte(`{"id":7,"account":"r1"}`)})
		require.NoError(t, err)
		require.Empty(t, log.String(), "the inlet may never get a tombstone")
		a, err := c.convert(broker.Message{ID: "2", Key: tc.recordKey, Tombstone: true})
		require.NoError(t, err)
		require.Equal(t, tc.want, a.Event.Key)
		require.Equal(t, tc.warns, strings.Contains(log.String(), "does not follow from its record key"), tc)
		require.Contains(t, log.String(), "gets tombstones but not their rows")
	}
}

func TestEqualRowsOfATableWithoutAKey(t *testing.T) {
	t.Parallel()
	c, _ := newConverter[row](t, nil)
	idOf := func(offset, attributes string) string {
		a, err := c.convert(broker.Message{ID: offset, Body: cloudEvent("/debezium/postgresql/shop", `{"id":7},`+attributes)})
		require.NoError(t, err)
		return a.ID
	}
	const snapshot, insert = `"iodebeziumop":"r","iodebeziumtxdatacollectionorder":null`, `"iodebeziumop":"c","iodebeziumtxdatacollectionorder":`
	first := idOf("1", snapshot)
	require.Equal(t, first, idOf("1", snapshot))
	require.NotEqual(t, first, idOf("2", snapshot))
	require.NotEqual(t, idOf("3", insert+`"1"`), idOf("4", insert+`"2"`))
	require.Equal(t, idOf("3", insert+`"1"`), idOf("5", insert+`"1"`))
}

func TestEnvelopeNeverArrivesAsZeroValues(t *testing.T) {
	t.Parallel()
	const values = `{"id":7,"account":"r1"}`
	plain, _ := newConverter[row](t, nil)
	connect, _ := newConverter[row](t, nil, "connect")
	whole, _ := newConverter[struct{ Payload row }](t, nil)
	twice, _ := newConverter[struct{ Payload row }](t, nil, "connect")
	outbox, _ := newConverter[struct{ ID, Payload any }](t, nil)
	stripe, _ := newConverter[struct{ Data struct{ Object row } }](t, nil)
	for _, tc := range []struct {
		converter  *messageConverter
		body, want string
	}{
		{plain, enveloped(values), "set inlets.bank.adapters to [connect]"},
		{plain, string(cloudEvent("/db", enveloped(values))), "set inlets.bank.adapters to [connect]"},
		{plain, enveloped("null"), "fills no field"},
		{plain, `{"id":1,"data":{"object":` + values + `}}`, `inside "data.object"`},
		{plain, fmt.Sprintf(`{"Message":%q}`, values), `inside "Message"`},
		{connect, enveloped(`{"before":null,"after":` + values + `}`), `inside "after"`},
		{outbox, enveloped(`{"id":1,"payload":"x"}`), "adapters to [connect]"},
		{plain, `{"id":1,"data":{"account":"r1"}}`, `inside "data"`},
		{twice, string(cloudEvent("/db", enveloped(values))), "fills no field"},
		{connect, string(cloudEvent("/db", enveloped(values))), ""},
		{plain, `{"id":1,"data":{"id":2}}`, ""},
		{plain, `{"after":"c0ffee","sender":` + values + `}`, ""},
		{whole, "{}", ""},
		{whole, enveloped(values), ""},
		{stripe, `{"id":1,"data":{"object":` + values + `}}`, ""},
	} {
		if _, err := tc.converter.convert(broker.Message{ID: "1", Body: []byte(tc.body)}); tc.want == "" {
			require.NoError(t, err, tc.body)
		} else {
			require.ErrorContains(t, err, tc.want, tc.body)
		}
	}
}

func TestCloudEventsWithOneID(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		source, idHeader string
		want             int
	}{{"/crm", "", 1}, {"/crm", "absent", 1}, {"/crm", "Row", 5}, {"/debezium/postgresql/shop", "", 5}} {
		c, _ := newConverter[row](t, nil)
		c.inlet.IDHeader = tc.idHeader
		ids := map[string]bool{}
		for i := range 10 {
			n := fmt.Sprint(i % 5)
			a, err := c.convert(broker.Message{ID: fmt.Sprint("offset", i), Headers: map[string]string{"row": n}, Body: cloudEvent(tc.source, `{"id":`+n+`}`)})
			require.NoError(t, err)
			ids[a.ID] = true
		}
		require.Len(t, ids, tc.want, tc)
	}
}

func TestDebeziumChangesOfATable(t *testing.T) {
	t.Parallel()
	type change struct{ Op string }
	message := func(op string) broker.Message {
		return broker.Message{
			ID: "1", Key: "k", Position: 1,
			Body: []byte(enveloped(`{"op":"` + op + `","source":{"connector":"postgresql","schema":"public","table":"t"}}`)),
		}
	}
	byTable, _ := newConverter[change](t, nil, "debezium")
	byRow, _ := newConverter(t, func(change) string { return "row" }, "debezium")
	plain, _ := newConverter[change](t, nil)
	for _, tc := range []struct {
		converter       *messageConverter
		op, key, reason string
	}{
		{byTable, "c", "public.t", ""},
		{byTable, "t", "public.t", ""},
		{byRow, "c", "row", ""},
		{byRow, "t", "", "remove the function Key from topic pay.row"},
		{plain, "c", "", "set inlets.bank.adapters to [debezium]"},
	} {
		if a, err := tc.converter.convert(message(tc.op)); tc.reason == "" {
			require.NoError(t, err)
			require.Equal(t, tc.key, a.Event.Key)
		} else {
			require.ErrorContains(t, err, tc.reason)
		}
	}
}
