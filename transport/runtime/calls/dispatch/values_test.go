package dispatch_test

import (
	"bytes"
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/structpb"
	"pgregory.net/rapid"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/plain"
	"holon/transport/runtime/encoding/wiretype"
)

type (
	// Cached has binary methods that keep only one field.
	Cached struct{ ID, Note string }
	// writeOnly and writeOnlyName have no UnmarshalBinary.
	writeOnly     struct{ ID string }
	writeOnlyName string
	ranked        struct {
		Cached
		Rank int
	}
	day     struct{ time.Time }
	seconds struct{ time.Duration }
	// optional counts as zero although it may have a value.
	optional struct {
		Value int
		IsSet bool
	}
	// color has no UnmarshalJSON, and size refuses all samples.
	color int
	size  string
	// forgetful has JSON methods that keep only one field.
	forgetful struct{ ID, Note string }
	Base      struct{ ID string }
	Other     struct{ ID string }
)

func (c Cached) MarshalBinary() ([]byte, error)        { return []byte(c.ID), nil }
func (c *Cached) UnmarshalBinary(data []byte) error    { c.ID = string(data); return nil }
func (w writeOnly) MarshalBinary() ([]byte, error)     { return json.Marshal(w) }
func (w writeOnlyName) MarshalBinary() ([]byte, error) { return []byte(w), nil }
func (o optional) IsZero() bool                        { return !o.IsSet }
func (color) MarshalJSON() ([]byte, error)             { return []byte(`"red"`), nil }
func (*size) UnmarshalJSON([]byte) error               { return errors.New("unknown size") }
func (f forgetful) MarshalJSON() ([]byte, error)       { return json.Marshal(f.ID) }
func (f *forgetful) UnmarshalJSON(data []byte) error   { return json.Unmarshal(data, &f.ID) }

func (s seconds) MarshalJSON() ([]byte, error)     { return json.Marshal(s.Round(time.Second)) }
func (s *seconds) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &s.Duration) }

// lossesOf returns what the start reports for a reply and an event of type T.
func lossesOf[T any]() []string {
	return wiretype.Losses(contract.Contract{
		Methods: []contract.Described{contract.Method[struct{}, T]{Name: "m"}}, Topics: []contract.AnyTopic{contract.Topic[T]{Name: "t"}},
	})
}

func TestStartNamesTheFieldsThatAreLost(t *testing.T) {
	t.Parallel()
	type twoIDs struct {
		Base
		Other
	}
	type reading struct {
		time.Time
		Value float64
	}
	type hiddenID struct {
		Base
		ID  string
		Raw json.RawMessage
	}
	type besideEnum struct {
		*Base
		ID   string
		Size size
	}
	type besideText struct {
		Cached
		IP netip.Addr
	}
	type allowed struct {
		Base  `holon:"lossy"`
		ID    string
		Maybe **string `holon:"lossy"`
		Other **string
	}
	for _, row := range []struct{ got, want []string }{
		{lossesOf[[]envelope[allowed]](), []string{"m reply.V.Other is"}},
		{lossesOf[twoIDs](), []string{"m reply.Base.ID is", "m reply.Other.ID is", "t event.Base.ID is", "t event.Other.ID is"}},
		{lossesOf[map[string][]*reading](), []string{"m reply.Value is", "t event.Value is"}},
		{lossesOf[envelope[hiddenID]](), []string{"m reply.V.Base.ID is", "t event.V.Base.ID is"}},
		{lossesOf[besideEnum](), []string{"m reply.Base is", "t event.ID has the same name as t event.Base.ID"}},
		{lossesOf[besideText](), []string{"m reply.Cached.Note is", "m reply.IP is"}},
		{lossesOf[envelope[**string]](), []string{"m reply.V is"}},
		{lossesOf[envelope[color]](), []string{"t event.V cannot be sent: json: cannot unmarshal string"}},
		{lossesOf[envelope[forgetful]](), []string{"t event.V.Note is"}},
		{lossesOf[struct{ *time.Time }](), []string{"m reply cannot be sent: panic"}},
	} {
		require.Len(t, row.got, len(row.want))
		for i, want := range row.want {
			require.Contains(t, row.got[i], want)
		}
	}
}

func TestStartAcceptsTypesThatRefuseItsSamples(t *testing.T) {
	t.Parallel()
	require.Empty(t, slices.Concat(
		lossesOf[envelope[size]](), lossesOf[[]*size](), lossesOf[envelope[json.RawMessage]](), lossesOf[envelope[net.IP]](),
		lossesOf[pgtype.Numeric](), lossesOf[pgtype.Timestamptz](), lossesOf[pgtype.Date](), lossesOf[pgtype.UUID](), lossesOf[pgtype.Text](),
		lossesOf[uuid.NullUUID](), lossesOf[sql.NullTime](), lossesOf[day](), lossesOf[map[netip.Addr]*big.Float](), lossesOf[json.Number](),
		lossesOf[[]*structpb.Value](), lossesOf[contract.Principal](), lossesOf[map[slog.Level]time.Duration](), lossesOf[ranked](),
		lossesOf[envelope[cbor.RawMessage]](), lossesOf[[]seconds](),
	))
}

// leafTypes are the types that drawType combines.
var leafTypes = []any{
	false, "", int8(0), int64(0), uint64(0), 0.0, []byte(nil), time.Time{}, day{}, slog.Level(0), uuid.UUID{}, uuid.NullUUID{},
	sql.NullTime{}, json.RawMessage(nil), Cached{}, writeOnly{}, writeOnlyName(""), ranked{}, optional{}, faultyText{},
}

// drawType generates a plain type. The names of its fields are unique, because fieldCount counts up.
func drawType(t *rapid.T, depth int, fieldCount *int) reflect.Type {
	if depth == 0 {
		return reflect.TypeOf(rapid.SampledFrom(leafTypes).Draw(t, "leaf"))
	}
	inner := drawType(t, rapid.IntRange(0, depth-1).Draw(t, "depth"), fieldCount)
	switch kind := rapid.IntRange(0, 5).Draw(t, "kind"); {
	case kind == 0 && inner.Kind() != reflect.Pointer:
		return reflect.PointerTo(inner)
	case kind == 1:
		return reflect.SliceOf(inner)
	case kind == 2:
		return reflect.ArrayOf(2, inner)
	case kind == 3:
		return reflect.MapOf(reflect.TypeOf(rapid.SampledFrom([]any{"", 0, writeOnlyName("")}).Draw(t, "key")), inner)
	}
	var fields []reflect.StructField
	for _, fieldType := range []reflect.Type{inner, drawType(t, depth-1, fieldCount)} {
		*fieldCount++
		fields = append(fields, reflect.StructField{
			Name: fmt.Sprint("F", *fieldCount), Type: fieldType,
			Anonymous: fieldType.Kind() == reflect.Struct && fieldType.Name() == "" && rapid.Bool().Draw(t, "embedded"),
			Tag:       rapid.SampledFrom([]reflect.StructTag{"", `json:",omitempty"`, `json:",omitzero"`}).Draw(t, "tag"),
		})
	}
	return reflect.StructOf(fields)
}

// drawValue generates a value of a type, with many zero, nil and empty parts.
func drawValue(t *rapid.T, of reflect.Type) reflect.Value {
	v := reflect.New(of).Elem()
	switch kind := of.Kind(); {
	case rapid.IntRange(0, 3).Draw(t, "set") == 3:
	case of == reflect.TypeFor[time.Time]():
		zone := rapid.SampledFrom([]*time.Location{time.UTC, time.FixedZone("", -(4*60+7)*60)}).Draw(t, "zone")
		v.Set(reflect.ValueOf(time.Date(rapid.IntRange(1, 9999).Draw(t, "year"), 12, 31, 23, 59, 0, 1, zone)))
	case of == reflect.TypeFor[faultyText]():
		v.Set(reflect.ValueOf(faultyText{"word"}))
	case kind == reflect.Pointer:
		v.Set(drawValue(t, of.Elem()).Addr())
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			value.Set(drawValue(t, field.Type))
		}
	case kind == reflect.Array:
		v.Index(1).Set(drawValue(t, of.Elem()))
	case kind == reflect.Slice:
		for v.Set(reflect.MakeSlice(of, 0, 0)); v.Len() < 3 && rapid.Bool().Draw(t, "more"); {
			v.Set(reflect.Append(v, drawValue(t, of.Elem())))
		}
	case kind == reflect.Map:
		for v.Set(reflect.MakeMap(of)); v.Len() < 3 && rapid.Bool().Draw(t, "more"); {
			v.SetMapIndex(drawValue(t, of.Key()), drawValue(t, of.Elem()))
		}
	case kind == reflect.String:
		v.SetString(string(rapid.SliceOfN(rapid.Byte(), 0, 4).Draw(t, "string")))
	case kind == reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(rapid.Int64().Draw(t, "number")).Convert(of))
	}
	return v
}

// methodOfType describes a method whose types are known only at run time.
type methodOfType struct{ reflect.Type }

func (m methodOfType) Info() contract.Info { return contract.Info{Req: m.Type, Resp: m.Type} }

// TestGeneratedValuesArriveWhole also checks both directions between releases. Release 0.4 passes a type without text marshalers to the
// library as it is.
func TestGeneratedValuesArriveWhole(t *testing.T) {
	t.Parallel()
	oldEncoder, err := cbor.EncOptions{Time: cbor.TimeRFC3339NanoUTC}.EncMode()
	require.NoError(t, err)
	oldDecoder, err := cbor.DecOptions{UTF8: cbor.UTF8DecodeInvalid}.DecMode()
	require.NoError(t, err)
	rapid.Check(t, func(t *rapid.T) {
		of := drawType(t, 4, new(int))
		require.NoError(t, plain.Validate("", of))
		require.Empty(t, wiretype.Losses(contract.Contract{Methods: []contract.Described{methodOfType{of}}}), of)
		codec, sent := wiretype.ForCBOR(of), drawValue(t, of).Addr().Interface()
		decoded := func(unmarshal func([]byte, any) error, data []byte) any {
			to := reflect.New(of).Interface()
			if err := unmarshal(data, to); err != nil {
				return err.Error()
			}
			return to
		}
		var data bytes.Buffer
		require.NoError(t, codec.Marshal(sent, &data))
		require.Equal(t, sent, decoded(codec.UnmarshalKnownFields, data.Bytes()))
		if !codec.HasMarshalers() {
			require.Equal(t, sent, decoded(oldDecoder.Unmarshal, data.Bytes()))
			oldData, _ := oldEncoder.Marshal(sent) // it fails for a time at the end of 9999
			require.Equal(t, decoded(oldDecoder.Unmarshal, oldData), decoded(codec.Unmarshal, oldData))
		}
	})
}

func TestFormatOfValues(t *testing.T) {
	t.Parallel()
	for want, value := range map[string]any{
		`{"UUID": h'00000000000000000000000000000000', "Valid": false}`: &uuid.NullUUID{},
		`h'ff000000000000000000000000000000'`:                           &uuid.UUID{0xff},
		`h'01000000000000000000000000ffff'`:                             &day{},
		`[22098(null), null]`:                                           &[]*[]int{new([]int), nil},
		`["0001-01-01T00:00:00Z", null]`:                                &[]*time.Time{{}, nil},
		`[null, "2026-03-01T00:30:00+09:00", "1930-01-01T11:40:28Z"]`: &[]time.Time{
			{}, time.Date(2026, 3, 1, 0, 30, 0, 0, time.FixedZone("", 9*3600)), time.Date(1930, 1, 1, 12, 0, 0, 0, time.FixedZone("", 19*60+32)),
		},
	} {
		var data bytes.Buffer
		require.NoError(t, wiretype.ForCBOR(reflect.TypeOf(value).Elem()).Marshal(value, &data))
		got, err := cbor.Diagnose(data.Bytes())
		require.NoError(t, err)
		require.Equal(t, want, got, hex.EncodeToString(data.Bytes()))
	}
}
