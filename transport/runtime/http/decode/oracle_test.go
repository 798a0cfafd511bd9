package decode_test

import (
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/danielgtaylor/huma/v2"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/transport/runtime/http/decode"
	"holon/transport/runtime/http/openapi"
	"holon/transport/runtime/testkit/testenv"
)

func init() {
	huma.ValidateStrictCasing = true
	huma.DefaultArrayNullable = false
}

// leaf is a type with the tags that apply to it, and JSON values around their limits.
type leaf struct {
	zero   any
	tags   []string
	values []string
}

var (
	numberTags = []string{`minimum:"1"`, `maximum:"4"`, `exclusiveMinimum:"0"`, `exclusiveMaximum:"5"`, `multipleOf:"2"`, `enum:"2,4"`}
	leaves     = []leaf{
		{false, nil, []string{"true", "false"}},
		{0, numberTags, []string{"2", "4", "2", "1", "0", "5", "-5", "2.5"}},
		{uint8(0), numberTags, []string{"2", "4", "2", "1", "0", "255", "256", "-1"}},
		{0.0, numberTags, []string{"2", "4", "2", "0.5", "0", "5", "-1e3"}},
		{"", []string{`minLength:"1"`, `maxLength:"2"`, `pattern:"^[aä]"`, `enum:"a,ää"`}, []string{`"a"`, `"ää"`, `"\u0061"`, `""`, `"abc"`, `"b"`}},
		{"", []string{`format:"date"`}, []string{`"2027-03-01"`, `"2027-02-30"`}},
	}
	strays = []string{"null", "null", "0", `""`, "true", "[]", "{}"}
)

// shape is a drawn type, with a way to draw JSON that is mostly valid for it.
type shape struct {
	t    reflect.Type
	tags []string
	draw func(*rapid.T) string
}

func (s shape) drawJSON(t *rapid.T) string {
	if rapid.IntRange(0, 15).Draw(t, "stray") == 15 {
		return rapid.SampledFrom(strays).Draw(t, "value")
	}
	return s.draw(t)
}

func drawShape(t *rapid.T, depth int) shape {
	kinds := []string{"leaf", "leaf", "pointer", "list", "map", "struct"}
	if depth == 0 {
		kinds = kinds[:1]
	}
	switch rapid.SampledFrom(kinds).Draw(t, "kind") {
	case "pointer":
		inner := drawShape(t, 0)
		return shape{reflect.PointerTo(inner.t), inner.tags, inner.draw}
	case "list":
		item := drawShape(t, depth-1)
		tags := []string{`minItems:"1"`, `maxItems:"2"`}
		if item.t.Kind() <= reflect.Float64 || item.t.Kind() == reflect.String {
			tags = slices.Concat(tags, item.tags, []string{`uniqueItems:"true"`})
		}
		if item.t.Kind() == reflect.Uint8 {
			return item // a list of them is base64
		}
		return shape{reflect.SliceOf(item.t), tags, func(t *rapid.T) string {
			return "[" + strings.Join(rapid.SliceOfN(rapid.Custom(item.drawJSON), 0, 3).Draw(t, "items"), ",") + "]"
		}}
	case "map":
		value := drawShape(t, depth-1)
		return shape{reflect.MapOf(reflect.TypeFor[string](), value.t), []string{`minProperties:"1"`, `maxProperties:"2"`}, func(t *rapid.T) string {
			return drawObject(t, []string{"a", "b", "c"}, slices.Repeat([]shape{value}, 3))
		}}
	case "struct":
		return drawStruct(t, depth)
	}
	l := rapid.SampledFrom(leaves).Draw(t, "leaf")
	return shape{reflect.TypeOf(l.zero), l.tags, func(t *rapid.T) string { return rapid.SampledFrom(l.values).Draw(t, "value") }}
}

func drawStruct(t *rapid.T, depth int) shape {
	var fields []reflect.StructField
	var names []string
	var members []shape
	for i := range rapid.IntRange(1, 3).Draw(t, "fields") {
		member := drawShape(t, depth-1)
		name := "m" + strconv.Itoa(i)
		tag := fmt.Sprintf("json:%q", name+rapid.SampledFrom([]string{"", ",omitzero", ",omitzero"}).Draw(t, "option"))
		for _, rule := range member.tags {
			if rapid.IntRange(0, 2).Draw(t, "has "+rule) == 2 {
				tag += " " + rule
			}
		}
		fields = append(fields, reflect.StructField{Name: strings.ToUpper(name), Type: member.t, Tag: reflect.StructTag(tag)})
		names = append(names, name)
		members = append(members, member)
	}
	return shape{t: reflect.StructOf(fields), draw: func(t *rapid.T) string { return drawObject(t, names, members) }}
}

// drawObject sometimes leaves a member out, repeats it, or adds it in capital letters.
func drawObject(t *rapid.T, names []string, values []shape) string {
	var members []string
	for i, name := range names {
		spellings := slices.Concat(slices.Repeat([][]string{{name}}, 12), [][]string{{}, {}, {name, name}, {name, strings.ToUpper(name)}})
		for _, spelling := range rapid.SampledFrom(spellings).Draw(t, name) {
			members = append(members, fmt.Sprintf("%q:%s", spelling, values[i].drawJSON(t)))
		}
	}
	return "{" + strings.Join(members, ",") + "}"
}

// numberedNames gives each type its own name.
func numberedNames() func(reflect.Type, string) string {
	names := make(map[reflect.Type]string)
	return func(t reflect.Type, _ string) string {
		if names[t] == "" {
			names[t] = "T" + strconv.Itoa(len(names))
		}
		return names[t]
	}
}

// humaFaults returns the ways in which JSON misses the schema that huma derives from a type.
func humaFaults(t require.TestingT, typ reflect.Type, body []byte) []error {
	registry := huma.NewMapRegistry(openapi.SchemaPrefix, numberedNames())
	var value any
	require.NoError(t, json.Unmarshal(body, &value))
	var result huma.ValidateResult
	huma.Validate(registry, registry.Schema(typ, true, ""), huma.NewPathBuffer(nil, 0), huma.ModeWriteToServer, value, &result)
	return result.Errors
}

func newDecoder(t require.TestingT, typ reflect.Type, isLenient bool) *decode.JSON {
	schemas := openapi.NewSchemas(numberedNames()).Requests
	decoder, err := (&decode.Compiler{Schemas: schemas, IsLenient: isLenient}).JSON(typ, schemas.Schema(typ, true, ""))
	require.NoError(t, err)
	return decoder
}

// checkAgainstOracle checks that an accepted value satisfies its schema. Unless the decoder is lenient, it must also accept exactly the
// bodies that huma and encoding/json accept, and give the same value.
func checkAgainstOracle(t require.TestingT, typ reflect.Type, body []byte, isLenient bool) (isAccepted bool) {
	got := reflect.New(typ)
	var faults decode.Faults
	require.NoError(t, newDecoder(t, typ, isLenient).Decode(body, got.Elem(), &faults))
	isAccepted = len(faults.List) == 0
	if isAccepted {
		encoded, err := json.Marshal(got.Interface())
		require.NoError(t, err)
		require.Empty(t, humaFaults(t, typ, encoded), "%s gave the method %s", body, encoded)
	}
	if isLenient {
		return isAccepted
	}
	want := reflect.New(typ)
	hasRepeat := !jsontext.Value(body).IsValid()
	isValid := !hasRepeat && len(humaFaults(t, typ, body)) == 0 && json.Unmarshal(body, want.Interface()) == nil
	require.Equal(t, isValid, isAccepted, "%s: %v", body, faults.List)
	if isAccepted {
		require.Equal(t, want.Interface(), got.Interface(), "%s", body)
	}
	return isAccepted
}

func TestWhatAMethodGetsSatisfiesItsSchema(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	verdicts := make(map[bool]int)
	rapid.Check(t, func(t *rapid.T) {
		request := drawStruct(t, 3)
		t.Log(request.t)
		for range 20 {
			verdicts[checkAgainstOracle(t, request.t, []byte(request.drawJSON(t)), rapid.Bool().Draw(t, "lenient"))]++
		}
	})
	require.Greater(t, verdicts[true], verdicts[false]/10, "too few bodies are valid")
	require.Greater(t, verdicts[false], verdicts[true]/10, "too few bodies are invalid")
}

// FuzzFormats compares each format with huma's.
func FuzzFormats(f *testing.F) {
	for _, text := range []string{
		"", "a", "2027-03-01", "2027-03-01T10:00:00+05:30", "Mon, 01 Mar 2027 14:13:20 GMT", "10:00:00", "10:00:00Z", "10:00:00+01:00", "1h",
		"ada@example.com", "Ada <ada@example.com>", "a-b.example", "-a", "a..b", "127.0.0.1", "::1", "::ffff:1.2.3.4", "https://a/b", "/b", "%zz",
		"/a/{b}", "{", "f81d4fae-7dec-11d0-a765-00a0c91e6bf6", "/a~0", "/a~", "1/a", "0#", "(", "a\n",
	} {
		f.Add(text)
	}
	var types []reflect.Type
	for format := range strings.FieldsSeq(`date date-time date-time-http time duration email hostname ip ipv4 ipv6 uri uri-reference uuid
		json-pointer relative-json-pointer regex unknown`) {
		types = append(types, reflect.StructOf([]reflect.StructField{{Name: "V", Type: reflect.TypeFor[string](), Tag: reflect.StructTag(`format:"` + format + `"`)}}))
	}
	f.Fuzz(func(t *testing.T, text string) {
		body, err := json.Marshal(map[string]string{"V": text[:min(len(text), 300)]})
		require.NoError(t, err)
		for _, typ := range types {
			checkAgainstOracle(t, typ, body, false)
		}
	})
}

// FuzzDecode checks that any bytes are refused, or give the value that encoding/json gives.
func FuzzDecode(f *testing.F) {
	type node struct {
		Name     string           `json:"name,omitzero" maxLength:"3"`
		Ratio    *float64         `json:"ratio,omitzero" minimum:"0"`
		Data     []byte           `json:"data,omitzero"`
		Any      any              `json:"any,omitzero"`
		Children []node           `json:"children,omitzero" uniqueItems:"true"`
		ByName   map[string]*node `json:"by_name,omitzero"`
	}
	for _, body := range []string{
		``, `{}`, `{"name":"a\n","ratio":1.5,"data":"YQ==","any":[{"a":null}]}`, `{"children":[{},{"name":"b"}],"by_name":{"":{}}}`,
		`{"name":}`, `{"name":"a",}`, `{"children":[}`, `{"any":[1}}`, `{} x`, `{1:2}`, `]`, `{"name"]`, `{"name":]`,
	} {
		f.Add([]byte(body))
	}
	decoder := newDecoder(f, reflect.TypeFor[node](), false)
	f.Fuzz(func(t *testing.T, body []byte) {
		var got, want node
		var faults decode.Faults
		if decoder.Decode(body, reflect.ValueOf(&got).Elem(), &faults) != nil || len(faults.List) > 0 {
			return
		}
		require.NoError(t, json.Unmarshal([]byte(strings.TrimPrefix(string(body), "\ufeff")), &want))
		require.Equal(t, want, got)
	})
}
