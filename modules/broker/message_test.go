package broker_test

import (
	"encoding/json"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"holon/modules/broker"
)

func structuredEvent(members string) []byte {
	return []byte(`{"specversion":"1.0","id":"e1","source":"bank","type":"paid",` + members + `}`)
}

func TestMessagesAreRead(t *testing.T) {
	t.Parallel()
	binary := map[string]string{"specversion": "1.0", "id": "e1", "source": "bank", "type": "paid", "subject": "s"}
	for name, c := range map[string]struct {
		m                     broker.Message
		id, source, key, data string
	}{
		"binary":     {broker.Message{ID: "m1", Attributes: binary, Body: []byte(`{"a":1}`)}, "e1", "bank", "s", `{"a":1}`},
		"structured": {broker.Message{ContentType: broker.StructuredType + "; charset=UTF-8", Body: structuredEvent(`"data":{"a":1}`)}, "e1", "bank", "", `{"a":1}`},
		"structured, labelled as plain JSON": {
			broker.Message{ID: "m1", ContentType: "application/json", Body: structuredEvent(`"data":[1]`)}, "e1", "bank", "", `[1]`},
		"base64":             {broker.Message{Body: structuredEvent(`"data_base64":"eyJhIjoxfQ=="`)}, "e1", "bank", "", `{"a":1}`},
		"no data":            {broker.Message{Body: structuredEvent(`"subject":"s"`)}, "e1", "bank", "s", ""},
		"a binary key":       {broker.Message{ID: "m1", Key: "\x00\x00\x00\x2a", Body: []byte(`1`)}, "m1", "", "0000002a", `1`},
		"a number as key":    {broker.Message{Body: structuredEvent(`"partitionkey":7,"subject":"s","data":1`)}, "e1", "bank", "7", `1`},
		"plain":              {broker.Message{ID: "m1", Key: "k", Body: []byte(`{"id":"x"}`)}, "m1", "", "k", `{"id":"x"}`},
		"byte-order mark":    {broker.Message{ID: "m1", Body: []byte("\uFEFF{}")}, "m1", "", "", `{}`},
		"nested specversion": {broker.Message{ID: "m1", Body: []byte(`{"a":{"specversion":1}}`)}, "m1", "", "", `{"a":{"specversion":1}}`},
		"binary whose data is an event": {
			broker.Message{Attributes: binary, Body: structuredEvent(`"data":1`)}, "e1", "bank", "s", string(structuredEvent(`"data":1`))},
	} {
		e, err := c.m.Event()
		require.NoError(t, err, name)
		require.Equal(t, []string{c.id, c.source, c.key, c.data}, []string{e.ID(), e.Attributes["source"], e.Key(), string(e.Data)}, name)
	}
}

func TestBadMessagesKeepAnID(t *testing.T) {
	t.Parallel()
	for reason, c := range map[string]struct {
		m  broker.Message
		id string
	}{
		"the message has no id":           {broker.Message{Body: []byte(`{}`)}, ""},
		"the message has no data":         {broker.Message{ID: "m1"}, "m1"},
		"invalid character 'h'":           {broker.Message{ID: "m1", Body: []byte(`hello`)}, "m1"},
		"not UTF-8":                       {broker.Message{ID: "m1", Body: []byte("\"\xff\"")}, "m1"},
		"is not a JSON object":            {broker.Message{ID: "m1", ContentType: broker.StructuredType, Body: []byte(`[`)}, "m1"},
		"has no specversion":              {broker.Message{ID: "m1", ContentType: broker.StructuredType, Body: []byte(`{}`)}, "m1"},
		"cloudevents-batch+json is not":   {broker.Message{ID: "m1", ContentType: "application/cloudevents-batch+json", Body: []byte(`[]`)}, "m1"},
		`specversion "0.3"`:               {broker.Message{ID: "m1", Body: []byte(`{"specversion":"0.3","id":"e1"}`)}, "e1"},
		"the CloudEvent has no id":        {broker.Message{ID: "m1", Body: []byte(`{"specversion":"1.0","source":"s"}`)}, "m1"},
		"data_base64 of the CloudEvent c": {broker.Message{Body: structuredEvent(`"data_base64":"*"`)}, "e1"},
	} {
		e, err := c.m.Event()
		require.ErrorContains(t, err, reason)
		require.Equal(t, c.id, e.ID(), reason)
	}
}

// FuzzMessage checks that every message that is parsed without an error can be stored, and is the same after it is encoded and parsed
// again.
func FuzzMessage(f *testing.F) {
	f.Add(broker.StructuredType, structuredEvent(`"subject":"a \"b\" ü","data":{"a":[1]}`))
	f.Add("", structuredEvent(`"data_base64":"e30="`))
	f.Add("application/json", []byte(`{"a":1}`))
	f.Fuzz(func(t *testing.T, contentType string, body []byte) {
		e, err := broker.Message{ID: "m1", ContentType: contentType, Body: body}.Event()
		require.NotEmpty(t, e.ID())
		if err != nil || len(e.Data) == 0 {
			return
		}
		require.True(t, json.Valid(e.Data) && utf8.Valid(e.Data))
		written := e.Structured()
		require.True(t, json.Valid(written), "%s", written)
		if e.Attributes["specversion"] == "" {
			return
		}
		again, err := broker.Message{ContentType: broker.StructuredType, Body: written}.Event()
		require.NoError(t, err)
		require.Equal(t, []string{e.ID(), e.Type(), e.Key()}, []string{again.ID(), again.Type(), again.Key()})
	})
}
