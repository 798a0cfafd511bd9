package openapi_test

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/google/jsonschema-go/jsonschema"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/transport/runtime/http/jsonbody"
	"holon/transport/runtime/http/openapi"
	"holon/transport/runtime/testkit/testenv"
)

// These types have what reflect cannot make: names, methods, recursion, type parameters and unexported embedded structs.
type (
	tree struct {
		Parent   *tree            `json:"parent"`
		Children []tree           `json:"children"`
		ByName   map[string]*tree `json:"by_name"`
	}
	page[T any] struct {
		Items []T `json:"items"`
	}
	audit struct {
		Editors []string `json:"editors"`
	}
	withAudit struct {
		audit
		State *string `json:"state" enum:"open,closed"`
	}
	withAuditPointer struct{ *audit }
	// Tags is a member of the struct that embeds it.
	Tags     []string
	withTags struct{ Tags }
	// weekday is a number that is sent as a name.
	weekday uint8
	// nullText is a struct that is sent as a string or as null.
	nullText struct{ Text string }
	// labelled adds a member to its own fields.
	labelled struct {
		N    int
		Rows []audit `json:",omitempty"`
	}
	// streamed and appended are strings, by the two other methods that encoding/json calls.
	streamed struct{ N int }
	appended struct{ N int }
	// count is a pointer type with a name.
	count *int
	// transformed changes its own schema.
	transformed struct{ Last *audit }
)

func (d weekday) MarshalText() ([]byte, error) { return []byte(time.Weekday(d % 7).String()), nil }

func (n nullText) MarshalJSON() ([]byte, error) {
	if n.Text == "" {
		return []byte("null"), nil
	}
	return json.Marshal(n.Text)
}

func (l labelled) MarshalJSON() ([]byte, error) {
	type plain labelled
	return json.Marshal(struct {
		plain
		Label string
	}{plain(l), "n"})
}

func (s streamed) MarshalJSONTo(e *jsontext.Encoder) error {
	return e.WriteToken(jsontext.String(strconv.Itoa(s.N)))
}

func (a appended) AppendText(b []byte) ([]byte, error) {
	return strconv.AppendInt(b, int64(a.N), 10), nil
}

func (transformed) TransformSchema(_ huma.Registry, s *huma.Schema) *huma.Schema {
	s.Title = "transformed"
	return s
}

var (
	// plainLeaves encode by their kinds, and so have exact schemas.
	plainLeaves = typesOf(false, "", 0, uint16(0), 0.0, []byte{}, [2]byte{}, tree{}, page[audit]{}, page[*page[int]]{}, withAudit{},
		withAuditPointer{}, withTags{}, struct{}{}, sql.NullString{})
	otherLeaves = typesOf(time.Time{}, time.Duration(0), json.Number(""), json.RawMessage{}, big.Int{}, net.IP{}, netip.Addr{}, url.URL{},
		slog.Level(0), weekday(0), nullText{}, labelled{}, streamed{}, appended{}, count(nil), transformed{})
)

func typesOf(values ...any) (types []reflect.Type) {
	for _, v := range values {
		types = append(types, reflect.TypeOf(v))
	}
	return types
}

func drawType(t *rapid.T, leaves []reflect.Type, depth int) reflect.Type {
	if depth == 0 {
		return rapid.SampledFrom(leaves).Draw(t, "leaf")
	}
	switch rapid.SampledFrom([]string{"leaf", "pointer", "slice", "array", "map", "struct", "struct"}).Draw(t, "kind") {
	case "leaf":
		return drawType(t, leaves, 0)
	case "pointer":
		return reflect.PointerTo(drawType(t, leaves, depth-1))
	case "slice":
		return reflect.SliceOf(drawType(t, leaves, depth-1))
	case "array":
		return reflect.ArrayOf(2, drawType(t, leaves, depth-1))
	case "map":
		return reflect.MapOf(rapid.SampledFrom(typesOf("", 0)).Draw(t, "key"), drawType(t, leaves, depth-1))
	default:
		return drawStruct(t, leaves, depth)
	}
}

// drawStruct draws few different names, so that fields hide each other.
func drawStruct(t *rapid.T, leaves []reflect.Type, depth int) reflect.Type {
	var fields []reflect.StructField
	for i := range rapid.IntRange(1, 4).Draw(t, "fields") {
		f := reflect.StructField{Name: "F" + strconv.Itoa(i)}
		if depth > 1 && rapid.IntRange(0, 3).Draw(t, "embeds") == 0 {
			f.Anonymous = true
			f.Type = drawStruct(t, leaves, depth-1)
			if rapid.Bool().Draw(t, "pointer") {
				f.Type = reflect.PointerTo(f.Type)
			}
		} else {
			f.Type = drawType(t, leaves, depth-1)
		}
		name := rapid.SampledFrom([]string{"", "", "a", "b", "F0", "-"}).Draw(t, "name")
		option := rapid.SampledFrom([]string{"", "", ",omitempty", ",omitzero", ",string"}).Draw(t, "option")
		f.Tag = reflect.StructTag(fmt.Sprintf("json:%q", name+option))
		fields = append(fields, f)
	}
	return reflect.StructOf(fields)
}

// fill gives a value random content, in which pointers, lists and maps are often nil.
func fill(t *rapid.T, v reflect.Value, depth int) {
	if depth == 0 || rapid.IntRange(0, 3).Draw(t, "zero") == 3 {
		return
	}
	switch target := v.Addr().Interface().(type) {
	case *json.Number:
		*target = "1.5"
		return
	case *json.RawMessage:
		*target = json.RawMessage(`[null]`)
		return
	case *net.IP:
		*target = net.IPv6loopback
		return
	case *withAuditPointer:
		target.audit = new(audit)
		return
	}
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		v.SetString("open")
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		if v.Type() == reflect.TypeFor[*string]() {
			v.Elem().SetString("open") // the empty string is not in the enum of withAudit
		}
		fill(t, v.Elem(), depth-1)
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		}
		for _, item := range v.Seq2() {
			fill(t, item, depth-1)
		}
	case reflect.Map:
		item := reflect.New(v.Type().Elem()).Elem()
		fill(t, item, depth-1)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), item)
	case reflect.Struct:
		for f, field := range v.Fields() {
			if f.IsExported() {
				fill(t, field, depth-1)
			}
		}
	default:
		v.Set(reflect.ValueOf(3).Convert(v.Type()))
	}
}

// validatorFor renders the document of a route that replies with a type, and maybe takes it too. It returns the reply's schema.
func validatorFor(t *rapid.T, replyType reflect.Type, isRequestToo bool) *jsonschema.Resolved {
	names := make(map[reflect.Type]string)
	schemas := openapi.NewSchemas(func(t reflect.Type, _ string) string {
		if t = jsonbody.Deref(t); names[t] == "" {
			names[t] = "T" + strconv.Itoa(len(names))
		}
		return names[t]
	})
	content := func(s *huma.Schema) map[string]*huma.MediaType {
		return map[string]*huma.MediaType{jsonbody.MediaType: {Schema: s}}
	}
	op := &huma.Operation{Method: "POST", Path: "/", Responses: map[string]*huma.Response{
		"200": {Content: content(schemas.Replies.Field(reflect.StructField{Name: "Body", Type: replyType}, ""))},
	}}
	if isRequestToo {
		op.RequestBody = &huma.RequestBody{Content: content(requestSchema(schemas, replyType))}
	}
	api := &huma.OpenAPI{Components: &huma.Components{Schemas: schemas.Replies}}
	api.AddOperation(op)
	rendered, err := openapi.Render(api, schemas, []openapi.Operation{{Method: "POST", Path: "/"}})
	require.NoError(t, err)
	t.Logf("%s", rendered)

	var doc struct {
		Components struct{ Schemas map[string]*jsonschema.Schema }
		Paths      map[string]map[string]struct {
			Responses map[string]struct {
				Content map[string]struct{ Schema *jsonschema.Schema }
			}
		}
	}
	require.NoError(t, json.Unmarshal(bytes.ReplaceAll(rendered, []byte(openapi.SchemaPrefix), []byte("#/$defs/")), &doc))
	root := doc.Paths["/"]["post"].Responses["200"].Content[jsonbody.MediaType].Schema
	root.Defs = doc.Components.Schemas
	resolved, err := root.Resolve(nil)
	require.NoError(t, err)
	return resolved
}

// requestSchema describes a type as a request. It returns an empty schema for a type that a route would refuse.
func requestSchema(schemas openapi.Schemas, t reflect.Type) (s *huma.Schema) {
	defer func() {
		if recover() != nil {
			s = new(huma.Schema)
		}
	}()
	return schemas.Requests.Schema(t, true, "")
}

func decode(t *rapid.T, encoded []byte) (value any) {
	require.NoError(t, json.Unmarshal(encoded, &value))
	return value
}

// drawReply returns a random reply as encoding/json writes it and as holon does, with the schema that holon gives it.
func drawReply(t *rapid.T, leaves []reflect.Type) (plain, sent []byte, schema *jsonschema.Resolved) {
	value := reflect.New(drawType(t, leaves, 4)).Elem()
	fill(t, value, 7)
	plain, err := jsonbody.Marshal(value.Interface())
	require.NoError(t, err)
	var encoded bytes.Buffer
	require.NoError(t, jsonbody.EncodeReply(&encoded, value.Interface()))
	after, err := jsonbody.Marshal(value.Interface())
	require.NoError(t, err)
	require.Equal(t, string(plain), string(after), "encoding has changed the value")
	return plain, encoded.Bytes(), validatorFor(t, value.Type(), rapid.Bool().Draw(t, "request too"))
}

// TestEveryReplyFitsItsSchema also checks that a reply differs from encoding/json's only where that has null.
func TestEveryReplyFitsItsSchema(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	asNull := strings.NewReplacer("[]", "null", "{}", "null", `""`, "null")
	rapid.Check(t, func(t *rapid.T) {
		plain, sent, schema := drawReply(t, slices.Concat(otherLeaves, plainLeaves))
		require.NoError(t, schema.Validate(decode(t, sent)), "%s", sent)
		require.Equal(t, asNull.Replace(string(plain)), asNull.Replace(string(sent)))
	})
}

// TestSchemasAreNotTooWide checks that a schema refuses the nulls that holon has replaced, and a value of another type.
func TestSchemasAreNotTooWide(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		plain, sent, schema := drawReply(t, plainLeaves)
		if !bytes.Equal(plain, sent) && !strings.Contains(schemaText(t, schema), `"null"`) {
			require.Error(t, schema.Validate(decode(t, plain)), "%s", plain)
		}
		if wrong := bytes.Replace(sent, []byte(":true"), []byte(":1"), 1); !bytes.Equal(wrong, sent) {
			require.Error(t, schema.Validate(decode(t, wrong)), "%s", wrong)
		}
		if wrong := bytes.Replace(sent, []byte(`:"open"`), []byte(":[1]"), 1); !bytes.Equal(wrong, sent) {
			require.Error(t, schema.Validate(decode(t, wrong)), "%s", wrong)
		}
	})
}

func schemaText(t *rapid.T, schema *jsonschema.Resolved) string {
	encoded, err := json.Marshal(schema.Schema())
	require.NoError(t, err)
	return string(encoded)
}
