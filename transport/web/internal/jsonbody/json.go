// Package jsonbody prepares JSON request bodies for huma, and has the JSON codec that huma uses. [Normalize] repairs or refuses what Go's
// decoder would misread, and [WithoutUnknownMembers] removes unknown members for lenient routes. [EncodeReply] encodes
// response bodies. It is machinery of package web.
package jsonbody

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// MediaType is the media type of JSON.
const MediaType = "application/json"

// Formats returns huma's codecs, which support only JSON. Huma uses the key "json" for media types with that suffix, such as
// application/problem+json.
func Formats() map[string]huma.Format {
	f := huma.Format{Marshal: huma.DefaultJSONFormat.Marshal, Unmarshal: unmarshal}
	return map[string]huma.Format{MediaType: f, "json": f}
}

// Marshal encodes as huma does: it does not escape <, > and &, and it ends with a newline.
func Marshal(v any) ([]byte, error) {
	var out bytes.Buffer
	err := huma.DefaultJSONFormat.Marshal(&out, v)
	return out.Bytes(), err
}

// unmarshal is json.Unmarshal with errors that suit clients. They name JSON fields instead of Go types, and repeat no values.
func unmarshal(data []byte, v any) error {
	err := json.Unmarshal(data, v)
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("not JSON at byte %d: %w", e.Offset, e)
	}
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		kind, _, _ := strings.Cut(e.Value, " ") // e.Value is like "number 1e400"
		if e.Field == "" {
			return fmt.Errorf("a %s is out of range", kind)
		}
		return fmt.Errorf("the %s of %s is out of range or not whole", kind, e.Field)
	}
	return errors.New("a value does not match the schema")
}

// WithoutUnknownMembers returns a JSON body without the members that its schema would refuse as unknown. Merely allowing such members
// would be unsafe: the decoder ignores case, and would put an unvalidated "Title" into the field for "title".
//
// The cost is that the body of a lenient route is parsed one more time.
func WithoutUnknownMembers(body []byte, schema *huma.Schema, schemas huma.Registry) []byte {
	if !json.Valid(body) {
		return body // huma reports the syntax error
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber() // keeps numbers as they were written
	var value any
	if d.Decode(&value) != nil || !dropUnknownMembers(value, schema, schemas) {
		return body
	}
	known, _ := Marshal(value) // cannot fail for a decoded value
	return known
}

// dropUnknownMembers removes the unknown members from a decoded JSON value, and reports whether there were any.
func dropUnknownMembers(value any, s *huma.Schema, schemas huma.Registry) (dropped bool) {
	if s != nil && s.Ref != "" {
		s = schemas.SchemaFromRef(s.Ref)
	}
	if s == nil {
		return false
	}
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			dropped = dropUnknownMembers(item, s.Items, schemas) || dropped
		}
	case map[string]any:
		for name, member := range value {
			memberSchema := s.Properties[name]
			if memberSchema == nil {
				memberSchema, _ = s.AdditionalProperties.(*huma.Schema)
			}
			if memberSchema == nil && s.AdditionalProperties == false {
				delete(value, name)
				dropped = true
			}
			dropped = dropUnknownMembers(member, memberSchema, schemas) || dropped
		}
	}
	return dropped
}

// Schema returns the schema by which huma validates an operation's JSON body, or nil if there is none.
func Schema(op *huma.Operation) *huma.Schema {
	if op.RequestBody != nil {
		for _, content := range op.RequestBody.Content {
			if content.Schema != nil && content.Schema.Format != "binary" {
				return content.Schema
			}
		}
	}
	return nil
}
