package shape_test

import (
	"encoding/json"
	"errors"
	"math/big"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/encoding/shape"
)

type line struct {
	SKU   string `json:"sku"`
	Count int    `json:"count"`
}

type order struct {
	Amount int    `json:"amount"`
	Note   string `json:"note,omitempty"`
	Lines  []line `json:"lines"`
}

// converted is an order that had the field cents in its first form, and euros in its second.
type converted order

func (converted) ConvertFromV1(old struct{ Cents int }) converted {
	return converted{Amount: old.Cents}
}

func (converted) ConvertFromV2(old struct{ Euros int }) converted {
	return converted{Amount: 100 * old.Euros}
}

func TestRead(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		data, removed string
		isForeign     bool
		// lost has the fields that the error must name. Without any, the result must be that of encoding/json.
		lost string
	}{
		"the same fields":                          {data: `{"amount":3,"lines":[{"sku":"a","count":2}]}`},
		"another case":                             {data: `{"Amount":3,"LINES":null}`},
		"the writer has added a field":             {data: `{"amount":3,"lines":[],"tax":1}`},
		"the reader has added a field":             {data: `{"lines":[]}`},
		"renamed":                                  {data: `{"cents":3,"lines":[]}`, lost: "amount cents"},
		"renamed, but zero":                        {data: `{"cents":0,"lines":[]}`},
		"renamed in a list":                        {data: `{"amount":3,"lines":[{"sku":"a","n":2}]}`, lost: "lines[].count lines[].n"},
		"renamed to an optional field":             {data: `{"amount":3,"lines":[],"remark":"x"}`, removed: ".remark", lost: "note remark"},
		"added beside an optional field":           {data: `{"amount":3,"lines":[],"remark":"x"}`},
		"the writer has removed a field":           {data: `{"lines":[]}`, removed: ".amount", lost: "amount"},
		"the writer has removed an optional field": {data: `{"amount":3,"lines":[]}`, removed: ".note"},
		"the reader has removed a field":           {data: `{"amount":3,"note":"","lines":[],"tax":1}`, removed: ".tax"},
		"retyped":                                  {data: `{"amount":"3","lines":[]}`, removed: ".amount", lost: "amount"},
		"retyped without a history":                {data: `{"amount":"3","lines":[]}`},
		"accepted":                                 {data: `{"cents":3,"lines":[]}`, removed: shape.AcceptedPrefix + ".cents"},
		"another system has other fields":          {data: `{"cents":3}`, isForeign: true},
		"another system has a removed field":       {data: `{"cents":3,"lines":[]}`, removed: ".cents", isForeign: true, lost: "amount cents note"},
	} {
		var got, want order
		err := payload.Read([]byte(c.data), &got, shape.Origin{Removed: strings.Fields(c.removed), IsForeign: c.isForeign})
		if mismatch, ok := errors.AsType[*shape.MismatchError](err); ok || c.lost != "" {
			require.True(t, ok, "%s: %v", name, err)
			require.Equal(t, c.lost, strings.Join(mismatch.Fields, " "), name)
			continue
		}
		require.Equal(t, json.Unmarshal([]byte(c.data), &want), err, name)
		require.Equal(t, want, got, name)
	}
}

func TestReadChoosesTheConversion(t *testing.T) {
	t.Parallel()
	for _, data := range []string{`{"cents":300}`, `{"euros":3}`, `{"amount":300}`} {
		var got converted
		require.NoError(t, payload.Read([]byte(data), &got, shape.Origin{}))
		require.Equal(t, converted{Amount: 300}, got, data)
	}
	require.ErrorContains(t, payload.Read([]byte(`{"dollars":3}`), new(converted), shape.Origin{}), "dollars")
}

// priced has gained the field Amount, and then the field Currency, which is not zero in older values.
type priced struct {
	Count, Amount int
	Currency      string
}

func (*priced) ConvertFromV2(old struct{ Count, Amount int }) priced {
	return priced{old.Count, old.Amount, "EUR"}
}

func TestConversionFillsANewField(t *testing.T) {
	t.Parallel()
	for data, want := range map[string]priced{
		`{"count":1}`: {1, 0, "EUR"}, `{"count":1,"amount":3}`: {1, 3, "EUR"}, `{"count":1,"amount":3,"currency":""}`: {1, 3, ""},
	} {
		var got priced
		require.NoError(t, payload.Read([]byte(data), &got, shape.Origin{}))
		require.Equal(t, want, got, data)
	}
	require.ErrorContains(t, payload.Read([]byte(`{"count":1,"amount":3,"unit":"USD"}`), new(priced), shape.Origin{}), "currency, unit")
	require.ErrorContains(t, payload.Read([]byte(`{"count":1,"amount":3}`), new(priced), shape.Origin{Removed: []string{".currency"}}), "currency")
	for _, from := range []shape.Origin{{IsForeign: true}, {Removed: []string{shape.AcceptedPrefix + ".tax"}}} {
		var got priced
		require.NoError(t, payload.Read([]byte(`{"count":1,"amount":3,"tax":1}`), &got, from))
		require.Equal(t, priced{1, 3, "EUR"}, got)
	}
}

// person has a conversion whose type lacks a field that has not changed.
type person struct{ Name, Email string }

func (person) ConvertFromV1(old struct{ First, Last string }) person {
	return person{Name: old.First + old.Last}
}

func TestConversionDropsNoField(t *testing.T) {
	t.Parallel()
	require.ErrorContains(t, payload.Read([]byte(`{"first":"a","last":"b","email":"c"}`), new(person), shape.Origin{}), "first, last, name")
}

type (
	enabled struct {
		Enabled bool `json:",omitempty"`
	}
	active struct {
		Active bool `json:",omitempty"`
	}
	disabled struct {
		Disabled bool `json:",omitempty"`
	}
)

func (enabled) ConvertFromV1(old active) enabled                  { return enabled{old.Active} }
func (enabled) ConvertFromV2(old disabled) enabled                { return enabled{!old.Disabled} }
func (enabled) ConvertFromV3(old struct{ Share float64 }) enabled { return enabled{old.Share > 0.5} }
func (enabled) ConvertFromV4(old struct{ Share int }) enabled     { return enabled{old.Share > 50} }
func (e *enabled) ConvertFromV5(old struct{ On bool })            { e.Enabled = old.On }
func (e *enabled) ConvertFromRow(row []bool)                      { e.Enabled = row[0] }

func TestStatesOfConversions(t *testing.T) {
	t.Parallel()
	require.Equal(t, map[string]shape.ConversionState{
		".ConvertFromV1": shape.Usable, ".ConvertFromV2": shape.Ambiguous, ".ConvertFromV3": shape.Usable, ".ConvertFromV4": shape.Ambiguous,
		".ConvertFromV5": shape.Misplaced,
	}, shape.JSON.ConversionsOf(reflect.TypeFor[enabled]()).States)
}

// retyped has a field that had the type Old.
type retyped[Old, New any] struct{ Value New }

func (r retyped[Old, New]) ConvertFromV1(struct{ Value Old }) retyped[Old, New] { return r }

func TestAmbiguousConversions(t *testing.T) {
	t.Parallel()
	type (
		price[T any] struct{ Price T }
		withUnit     struct{ Price, Unit int }
		mayHaveUnit  struct {
			Price int
			Unit  int `json:",omitempty"`
		}
	)
	// Each value is followed by whether its conversion is ambiguous in an event, and in a call.
	for _, c := range [][3]any{
		{retyped[int, int]{}, true, true},
		{retyped[float64, int]{}, true, true},
		{retyped[int, float64]{}, true, true},
		{retyped[int, *big.Int]{}, true, true},
		{retyped[time.Time, string]{}, true, true},
		{retyped[price[int], map[string]int]{}, true, true},
		{retyped[[]price[float64], []price[int]]{}, true, true},
		{retyped[price[float64], mayHaveUnit]{}, true, true},
		{retyped[price[int], mayHaveUnit]{}, true, true},
		{retyped[int, time.Time]{}, false, true},
		{retyped[int, string]{}, false, false},
		{retyped[int, withUnit]{}, false, false},
		{retyped[string, []string]{}, false, false},
		{retyped[[]price[int], []price[string]]{}, false, false},
		{retyped[[]price[float64], []withUnit]{}, false, false},
	} {
		isAmbiguous := func(e shape.Encoding) bool {
			return e.ConversionsOf(reflect.TypeOf(c[0])).States[".ConvertFromV1"] == shape.Ambiguous
		}
		got := []any{isAmbiguous(shape.JSON), isAmbiguous(shape.CBOR)}
		require.Equal(t, c[1:], got, "%T", c[0])
	}
}

func TestCompare(t *testing.T) {
	t.Parallel()
	type before struct {
		Amount float64
		Gone   struct{ Inner int }
		Lines  []struct{ SKU string }
	}
	require.Equal(t, shape.Diff{Unread: []string{".gone"}, Retyped: []string{".amount"}, Absent: []string{".lines[].count"}, Omitted: []string{".note"}},
		shape.Compare(shape.JSON.FieldsOf(reflect.TypeFor[before]()), shape.JSON.FieldsOf(reflect.TypeFor[order]())))
}

// FuzzRead checks that Read returns what encoding/json does, unless it names a field.
func FuzzRead(f *testing.F) {
	f.Add(`{"amount":3,"lines":[{"sku":"a","n":2}]}`, ".lines[].n")
	f.Add(`{"amount":3} x`, "")
	f.Fuzz(func(t *testing.T, data, removed string) {
		var got, want order
		err := payload.Read([]byte(data), &got, shape.Origin{Removed: strings.Fields(removed)})
		if _, ok := errors.AsType[*shape.MismatchError](err); ok {
			return
		}
		if wantErr := json.Unmarshal([]byte(data), &want); wantErr != nil {
			require.Error(t, err)
		} else {
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	})
}
