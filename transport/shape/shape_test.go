package shape_test

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/payload"
	"holon/transport/shape"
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
