package debezium

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// The schemas and values in this file are those that Debezium 3.7 sends.

// record returns a change of a table that has one column "c". members are further members of the change event.
func record(columnSchema, op, before, after, members string) Record {
	row := `"type":"struct","fields":[{"field":"c",` + columnSchema + `}]`
	return Record{Key: `{"id":1}`, Position: 1, Value: fmt.Appendf(nil,
		`{"schema":{"type":"struct","fields":[{"field":"before",%s},{"field":"after",%[1]s}]},"payload":{"op":%q,"before":%s,"after":%s,`+
			`"source":{"connector":"postgresql","name":"shop","db":"shop","schema":"public","table":"t","lsn":7,"ts_us":1}%s}}`,
		row, op, before, after, members)}
}

func withoutKey(r Record) Record { return Record{Value: r.Value, Position: r.Position} }

func named(jsonType, name string) string { return fmt.Sprintf(`"type":%q,"name":%q`, jsonType, name) }

const (
	text            = `"type":"string"`
	decimal         = `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`
	variableDecimal = `"type":"struct","name":"io.debezium.data.VariableScaleDecimal"`
	decimals        = `"type":"array","items":{` + decimal + `}`
)

func TestColumnsAreDecoded(t *testing.T) {
	t.Parallel()
	date, document := named("int32", "io.debezium.time.Date"), named("string", jsonType)
	timestamp, timeOfDay := named("int64", "io.debezium.time.MicroTimestamp"), named("int64", "io.debezium.time.MicroTime")
	for _, tc := range []struct{ schema, sent, want string }{
		{decimal, `"z8c="`, `"-123.45"`},
		{decimal, `"AA=="`, `"0.00"`},
		{decimal, `-123.45`, `"-123.45"`},
		{decimal, `null`, `null`},
		{variableDecimal, `{"scale":20,"value":"AQ=="}`, `"0.00000000000000000001"`},
		{variableDecimal, `{"scale":2000000000,"value":"AQ=="}`, `"1e-2000000000"`},
		{decimals, `["AJY=",null]`, `["1.50",null]`},
		{date, `19782`, `"2024-02-29T00:00:00Z"`},
		{date, `2146033979`, `"infinity"`},
		{date, `-2147472691`, `"-infinity"`},
		{timestamp, `-1`, `"1969-12-31T23:59:59.999999Z"`},
		{timestamp, `9223372036854775807`, `"infinity"`},
		{timestamp, `-9223372036854775808`, `"-infinity"`},
		{named("int64", "io.debezium.time.Timestamp"), `1704070923004`, `"2024-01-01T01:02:03.004Z"`},
		{named("int32", "io.debezium.time.Time"), `3723004`, `"01:02:03.004"`},
		{timeOfDay, `86399999999`, `"23:59:59.999999"`},
		{timeOfDay, `86400000000`, `"24:00:00"`},
		{named("string", "io.debezium.time.ZonedTimestamp"), `"2023-12-31T23:02:03.000004Z"`, `"2023-12-31T23:02:03.000004Z"`},
		{document, `"{\"a\": 1.10}"`, `{"a":1.10}`},
		{document, `"null"`, `null`},
		{document, `null`, ``},
		{`"type":"int64"`, `9007199254740993`, `9007199254740993`},
		{text, `"<p>"`, `"<p>"`},
	} {
		row := `{"c":` + tc.sent + `}`
		change, err := Parse(record(tc.schema, "u", row, row, ""))
		require.NoError(t, err, tc)
		var got struct{ Before, After struct{ C json.RawMessage } }
		require.NoError(t, json.Unmarshal(change.Data, &got))
		require.Equal(t, [2]string{tc.want, tc.want}, [2]string{string(got.Before.C), string(got.After.C)}, tc)
	}
}

func TestDecimalsKeepTheirValue(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		n, scale := rapid.Int32().Draw(t, "unscaled"), rapid.IntRange(-5, 60).Draw(t, "scale")
		digits := formatDecimal([]byte{byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)}, scale)
		require.True(t, json.Valid([]byte(digits)), digits)
		got, _ := new(big.Rat).SetString(digits)
		want, _ := new(big.Rat).SetString(fmt.Sprintf("%de%d", n, -scale))
		require.Zero(t, want.Cmp(got), digits)
	})
}

func TestIncompleteChangesAreRefused(t *testing.T) {
	t.Parallel()
	insert := func(schema, value string) Record { return record(schema, "c", "null", `{"c":`+value+`}`, "") }
	update := func(schema, value string) Record { return record(schema, "u", "null", `{"c":`+value+`}`, "") }
	unordered := func(r Record) Record { return Record{Key: r.Key, Value: r.Value} }
	withDefaults := func(r Record) Record {
		r.Value = bytes.Replace(r.Value, []byte(`"lsn"`), []byte(`"snapshot":"false","lsn"`), 1)
		return r
	}
	const colour = text + `,"optional":true,"default":"black"`
	const lacksValue = `public.t: the update may lack the value of "c": give the table REPLICA IDENTITY FULL`
	for _, tc := range []struct {
		record Record
		want   string
	}{
		{update(text, `"__debezium_unavailable_value"`), lacksValue},
		{insert(text, `"__debezium_unavailable_value"`), lacksValue}, // the second half of a changed key
		{update(`"type":"bytes"`, `"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="`), lacksValue},
		{update(`"type":"array"`, `[95,95,100,101,98,101,122,105,117,109,95,117,110,97,118,97,105,108,97,98,108,101,95,118,97,108,117,101]`), lacksValue},
		{update(decimals, `null`), lacksValue},
		{update(variableDecimal, `null`), lacksValue},
		{update(text, `null`), ""},
		{insert(decimals, `null`), ""},
		{record(decimals, "u", `{"c":null}`, `{"c":null}`, ""), ""},
		{withDefaults(insert(colour, `"black"`)), `"c" may be NULL in the source`},
		{withDefaults(insert(colour, `"red"`)), ""},
		{withDefaults(insert(text+`,"default":"black"`, `"black"`)), ""},
		{insert(colour, `"black"`), ""},
		{insert(named("int64", "io.debezium.time.MicroDuration"), `37091106700000`), "interval.handling.mode=string"},
		{insert(named("int64", "org.apache.kafka.connect.data.Timestamp"), `-1`), `column "c": org.apache.kafka.connect.data.Timestamp cannot`},
		{withoutKey(insert(text, `""`)), "provide.transaction.metadata=true"},
		{withoutKey(record(text, "r", "null", `{"c":""}`, "")), ""},
		{unordered(insert(text, `""`)), ""},
		{unordered(withoutKey(record(text, "r", "null", `{"c":""}`, ""))), "without a key have no order"},
		{unordered(record(text, "t", "null", "null", "")), "a truncate has no order"},
		{Record{Value: []byte(`{"op":"c","before":null,"after":{"c":"z8c="}}`)}, "schemas.enable=true"},
		{Record{Value: []byte(`{"schema":{"type":"struct"},"payload":{"id":1}}`)}, "use the adapter connect"},
	} {
		if _, err := Parse(tc.record); tc.want == "" {
			require.NoError(t, err, "%s", tc.record.Value)
		} else {
			require.ErrorContains(t, err, tc.want, "%s", tc.record.Value)
		}
	}
}

func TestOnlyRepeatsShareAnID(t *testing.T) {
	t.Parallel()
	idOf := func(op, members string) string {
		change, err := Parse(withoutKey(record(text, op, "null", `{"c":"a"}`, members)))
		require.NoError(t, err)
		return change.ID
	}
	first := idOf("c", `,"ts_ms":1,"transaction":{"data_collection_order":1}`)
	require.Equal(t, "public.t@7#7f30bf8476477de4f3e617e3", first, "inlets store this ID, so it must not change")
	require.Equal(t, first, idOf("c", `,"ts_ms":2,"transaction":{"data_collection_order":1}`))
	require.NotEqual(t, first, idOf("c", `,"ts_ms":1,"transaction":{"data_collection_order":2}`))
	require.Empty(t, idOf("r", ""))
}

func FuzzParse(f *testing.F) {
	f.Add(record(decimals, "u", `{"c":["AJY="]}`, `{"c":[1]}`, `,"transaction":{"data_collection_order":1}`).Value)
	f.Add(record(variableDecimal, "c", "null", `{"c":{"scale":-2,"value":"/w=="}}`, "").Value)
	f.Add(record(named("string", jsonType), "r", "null", `{"c":"{}"}`, "").Value)
	f.Add(record(named("string", jsonType), "r", "null", `{"c":""}`, "").Value)
	f.Fuzz(func(t *testing.T, value []byte) {
		if change, err := Parse(Record{Key: "k", Value: value, Position: 1}); err == nil {
			require.True(t, json.Valid(change.Data) && len(change.Data) < 20*len(value), "%s", change.Data)
		}
	})
}
