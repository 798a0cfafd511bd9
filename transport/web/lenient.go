package web

import (
	"bytes"
	"encoding/json"

	"github.com/danielgtaylor/huma/v2"
)

// withoutUnknown returns a JSON body without the members that its schema would refuse as unknown. Letting them pass the validation would not
// be safe: the decoder ignores case, and would put an unchecked "Title" into the field of "title".
func withoutUnknown(body []byte, schema *huma.Schema, schemas huma.Registry) []byte {
	if !json.Valid(body) {
		return body // huma says what is wrong
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber() // as they were written
	var value any
	if d.Decode(&value) != nil || !dropUnknown(value, schema, schemas) {
		return body
	}
	known, _ := marshal(value) // it was decoded above
	return known
}

// dropUnknown reports whether it has removed anything.
func dropUnknown(value any, s *huma.Schema, schemas huma.Registry) (dropped bool) {
	if s != nil && s.Ref != "" {
		s = schemas.SchemaFromRef(s.Ref)
	}
	if s == nil {
		return false
	}
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			dropped = dropUnknown(item, s.Items, schemas) || dropped
		}
	case map[string]any:
		for name, member := range value {
			of := s.Properties[name]
			if of == nil {
				of, _ = s.AdditionalProperties.(*huma.Schema)
			}
			if of == nil && s.AdditionalProperties == false {
				delete(value, name)
				dropped = true
			}
			dropped = dropUnknown(member, of, schemas) || dropped
		}
	}
	return dropped
}

// bodySchema returns the schema by which huma validates an operation's JSON body, nil if there is none.
func bodySchema(op *huma.Operation) *huma.Schema {
	if op.RequestBody != nil {
		for _, content := range op.RequestBody.Content {
			if content.Schema != nil && content.Schema.Format != "binary" {
				return content.Schema
			}
		}
	}
	return nil
}
