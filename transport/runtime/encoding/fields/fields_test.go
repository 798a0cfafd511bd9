package fields_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/encoding/wiretype"
	"holon/transport/runtime/testkit/testenv"
)

// reflect.StructOf cannot embed an unexported type, nor give a type a name or methods. So generated types draw on these.
type (
	lower  struct{ A, B int }
	number int
	Number int

	EmbedsLower struct {
		lower
		C int
	}
	EmbedsLowerPointer struct {
		*lower
		number
		Number
	}
	NamesLower struct {
		lower `json:"A"`
	}
	Loop struct {
		*Loop
		B int `json:"A"`
	}
	// Code encodes itself, but only as a number.
	Code struct{ A int }
)

func (c Code) MarshalJSON() ([]byte, error) { return json.Marshal(c.A) }
func (c Code) MarshalCBOR() ([]byte, error) { return cbor.Marshal(c.A) }

var declaredTypes = []reflect.Type{
	reflect.TypeFor[EmbedsLower](), reflect.TypeOf(EmbedsLowerPointer{number: 0}), reflect.TypeFor[NamesLower](), reflect.TypeFor[Loop](),
}

// generator makes struct types with few names, so that many fields conflict.
type generator struct {
	*rand.Rand
	// structs are the types so far, which later types may embed again.
	structs []reflect.Type
}

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) tag() reflect.StructTag {
	return pick[reflect.StructTag](g, "", "", "", "", "", "", `json:"A"`, `json:"B,omitempty"`, `json:"a"`, `json:",omitempty"`, `json:"-"`,
		`json:"-,"`, `json:"a€"`, `json:"a1'b"`, `json:"1'"`, `json:"1"`, `json:"1,keyasint"`,
		`cbor:"01,keyasint"`, `cbor:"C" json:"A"`, `cbor:"-"`)
}

func (g *generator) structType(depth int) reflect.Type {
	if depth == 0 || g.IntN(4) == 0 {
		return pick(g, g.structs...)
	}
	var list []reflect.StructField
	for _, i := range g.Perm(4)[:1+g.IntN(4)] {
		list = append(list, g.field(string(rune('A'+i)), depth))
	}
	t := reflect.StructOf(list)
	g.structs = append(g.structs, t)
	return t
}

func (g *generator) field(name string, depth int) reflect.StructField {
	f := reflect.StructField{Name: name, Type: reflect.TypeFor[int](), Tag: g.tag()}
	switch g.IntN(10) {
	case 0:
		f.Name = strings.ToLower(name)
		f.PkgPath = "test"
	case 1:
		f.Type = reflect.TypeFor[Code]()
	case 2:
		f.Type = g.structType(depth - 1)
		f.Tag = withoutOmitEmpty(f.Tag)
	case 3, 4, 5, 6:
		f.Type = g.structType(depth - 1)
		f.Type = pick(g, f.Type, f.Type, reflect.PointerTo(f.Type))
		f.Tag = withoutOmitEmpty(pick(g, "", "", f.Tag))
		f.Anonymous = true
	}
	return f
}

// withoutOmitEmpty is for structs, which only CBOR omits if they are empty.
func withoutOmitEmpty(tag reflect.StructTag) reflect.StructTag {
	return reflect.StructTag(strings.ReplaceAll(string(tag), "omitempty", "inline"))
}

// fill gives each integer in v a value of its own, and sets most pointers. It does not use the package under test.
func (g *generator) fill(v reflect.Value, last *int64, depth int) {
	switch {
	case v.CanInt() && v.CanSet():
		*last++
		v.SetInt(*last)
	case v.Kind() == reflect.Pointer && v.CanSet():
		if depth > 0 && g.IntN(5) > 0 {
			v.Set(reflect.New(v.Type().Elem()))
			g.fill(v.Elem(), last, depth-1)
		}
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			g.fill(field, last, depth)
		}
	}
}

// predict returns what an encoder must write for v if the package is right, in the notation of both JSON and CBOR's diagnostics.
func predict(e fields.Encoding, v reflect.Value) string {
	switch {
	case v.CanInt():
		return strconv.FormatInt(v.Int(), 10)
	case v.Kind() == reflect.Pointer && v.IsNil():
		return "null"
	case v.Kind() == reflect.Pointer:
		return predict(e, v.Elem())
	case v.Type() == reflect.TypeFor[Code]():
		return predict(e, v.Field(0))
	}
	var members []string
	for f := range e.Encoded(v.Type()) {
		var name string
		switch {
		case e == fields.JSON:
			name = strconv.Quote(f.EncodedName)
		case strings.Contains(string(f.Tag), "keyasint"):
			name = f.EncodedName
		default:
			name = strconv.QuoteToASCII(f.EncodedName)
		}
		if value, ok := f.ValueIn(v); ok {
			members = append(members, name+":"+predict(e, value))
		}
	}
	return "{" + strings.Join(members, ",") + "}"
}

func encodeCall(t *testing.T, v reflect.Value) string {
	var data bytes.Buffer
	require.NoError(t, wiretype.ForCBOR(v.Type()).Marshal(v.Addr().Interface(), &data), v.Type())
	text, err := cbor.Diagnose(data.Bytes())
	require.NoError(t, err)
	return strings.ReplaceAll(text, " ", "")
}

func TestEncodersWriteTheEncodedFields(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	hidden := 0
	for seed := range uint64(3000) {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
		g.structs = append(g.structs, declaredTypes...)
		v := reflect.New(g.structType(4)).Elem()
		g.fill(v, new(int64), 4)

		written, err := json.Marshal(v.Interface())
		require.NoError(t, err)
		require.Equal(t, string(written), predict(fields.JSON, v), "JSON, seed %d: %v", seed, v.Type())
		require.Equal(t, encodeCall(t, v), predict(fields.CBOR, v), "CBOR, seed %d: %v", seed, v.Type())
		for f := range fields.JSON.All(v.Type()) {
			if f.IsHidden() {
				hidden++
			}
		}
	}
	require.Greater(t, hidden, 1000, "the generator must make conflicts")
}

func TestArrayHasTheEncodedFieldsInOrder(t *testing.T) {
	t.Parallel()
	v := reflect.ValueOf(&struct {
		_ struct{} `cbor:",toarray"`
		B int
		EmbedsLower
		Skipped int `cbor:"-"`
	}{B: 1, EmbedsLower: EmbedsLower{lower{2, 3}, 4}, Skipped: 5}).Elem()
	var values []string
	for f := range fields.CBOR.Encoded(v.Type()) {
		value, _ := f.ValueIn(v)
		values = append(values, fmt.Sprint(value))
	}
	require.Equal(t, encodeCall(t, v), "["+strings.Join(values, ",")+"]")
}

func pathsOf(list iter.Seq[fields.Field]) (paths []string) {
	for f := range list {
		paths = append(paths, f.Path)
	}
	return paths
}

func TestStructThatEncodesItselfIsNoGroup(t *testing.T) {
	t.Parallel()
	type mixed struct {
		*EmbedsLower
		time.Time
		*netip.Addr
		Code
		B int
	}
	require.Equal(t, []string{".EmbedsLower.lower.A", ".EmbedsLower.lower.B", ".EmbedsLower.C", ".Time", ".Addr", ".Code", ".B"},
		pathsOf(fields.JSON.Ungrouped(reflect.TypeFor[mixed]())))
	require.Equal(t, []string{".EmbedsLower.C", ".Code.A", ".B"}, pathsOf(fields.JSON.Encoded(reflect.TypeFor[mixed]())))
}

func TestAllocateIn(t *testing.T) {
	t.Parallel()
	var outer struct{ *EmbedsLower }
	v := reflect.ValueOf(&outer).Elem()
	for f := range fields.JSON.Encoded(v.Type()) {
		require.True(t, f.IsBehindPointer)
		f.AllocateIn(v).SetInt(int64(len(f.Index)))
	}
	require.Equal(t, &EmbedsLower{lower{3, 3}, 2}, outer.EmbedsLower)
}
