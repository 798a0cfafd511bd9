package web

import (
	"bytes"
	"encoding/json"
	"maps"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// schemaPrefix is where the document has its schemas.
const schemaPrefix = "#/components/schemas/"

// render writes the document as tools read it. Huma knows more of a schema than OpenAPI, and holds answers to the rules of requests:
// a request has no other members than those described, and an answer may have more in a later release.
// The operations in lenient, by ID, accept other members too.
func render(api *huma.OpenAPI, lenient map[string]bool) ([]byte, error) {
	raw, err := json.Marshal(api)
	if err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber() // as they were written
	var doc map[string]any
	if err := d.Decode(&doc); err != nil {
		return nil, err
	}
	schemas := at(doc, "components", "schemas")
	sent := make(map[string]bool)
	for _, path := range at(doc, "paths") {
		for _, op := range path.(map[string]any) {
			if op, ok := op.(map[string]any); ok {
				if id, _ := op["operationId"].(string); !lenient[id] {
					refer(op["requestBody"], schemas, sent)
				}
			}
		}
	}
	used := make(map[string]bool)
	refer(doc["paths"], schemas, used)
	maps.DeleteFunc(schemas, func(name string, _ any) bool { return !used[name] }) // huma adds Problem whatever the ErrorFormat is
	for name, schema := range schemas {
		walk(schema, func(s map[string]any) {
			if !sent[name] && s["additionalProperties"] == false {
				delete(s, "additionalProperties")
			}
		})
	}
	walk(doc, func(s map[string]any) {
		if _, own := s["patternDescription"].(string); own { // else it is a property of that name
			delete(s, "patternDescription")
		}
	})
	return json.MarshalIndent(doc, "", "  ")
}

// at returns an object inside of others, nil where there is none.
func at(in map[string]any, path ...string) map[string]any {
	for _, name := range path {
		in, _ = in[name].(map[string]any)
	}
	return in
}

// refer notes the names of all schemas that a value refers to, also by others.
func refer(v any, schemas map[string]any, names map[string]bool) {
	walk(v, func(s map[string]any) {
		ref, _ := s["$ref"].(string)
		name, found := strings.CutPrefix(ref, schemaPrefix)
		if found && !names[name] {
			names[name] = true
			refer(schemas[name], schemas, names)
		}
	})
}

// walk shows every object in a value.
func walk(v any, see func(map[string]any)) {
	switch v := v.(type) {
	case map[string]any:
		see(v)
		for _, inner := range v {
			walk(inner, see)
		}
	case []any:
		for _, inner := range v {
			walk(inner, see)
		}
	}
}
