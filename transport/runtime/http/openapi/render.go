package openapi

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// SchemaPrefix is the prefix of a reference to a schema in the document.
const SchemaPrefix = "#/components/schemas/"

// Operation holds what the document must say about a route, beyond what huma knows.
type Operation struct {
	Method, Path string
	// IsLenient is true if the route ignores unknown members of its body.
	IsLenient bool
}

// Render encodes the OpenAPI document as JSON, adjusted for the tools that read it. It adds the schemas that the
// operations use.
//
// Only request bodies forbid additional properties, because a response may gain members in a later release. Lenient operations accept
// additional properties in requests too.
//
// The cost is that a type with one schema for requests and responses, such as the item of an order, forbids additional properties in
// responses too.
func Render(api *huma.OpenAPI, described Schemas, operations []Operation) ([]byte, error) {
	doc, err := asObject(api)
	if err != nil {
		return nil, err
	}
	schemas := make(components)
	for _, r := range []registry{described.Requests.registry, described.Replies.registry} {
		for name, schema := range r.structs {
			if schemas[r.prefix+name], err = asObject(schema); err != nil {
				return nil, err
			}
		}
	}
	for name := range described.Replies.structs {
		if schemas[SchemaPrefix+name] == nil { // a type's method Schema may have stored it, and refer to it by this prefix
			schemas[SchemaPrefix+name] = schemas[replyPrefix+name]
		}
	}
	paths := objectAt(doc, "paths")
	describeBodies(paths, schemas, operations)
	objectAt(doc, "components")["schemas"] = schemas.merge(paths)
	for _, path := range slices.Collect(maps.Keys(paths)) {
		movePath(paths, path, documentedPath(path))
	}
	walkObjects(doc, correctKeywords)
	return json.MarshalIndent(doc, "", "  ")
}

// asObject returns a value as decoded JSON.
func asObject(v any) (decoded object, err error) {
	encoded, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(encoded))
	d.UseNumber() // keeps numbers as they were written
	err = d.Decode(&decoded)
	return decoded, err
}

// describeBodies allows unknown members wherever no route refuses them.
func describeBodies(paths object, schemas components, operations []Operation) {
	var strictBodies []any
	for _, o := range operations {
		body := objectAt(paths, o.Path, strings.ToLower(o.Method))["requestBody"]
		if o.IsLenient {
			allowUnknownMembers(body)
		} else {
			strictBodies = append(strictBodies, body)
		}
	}
	isStrict := schemas.referencesIn(strictBodies)
	for ref, schema := range schemas {
		if !isStrict[ref] {
			allowUnknownMembers(schema)
		}
	}
}

// documentedPath returns a pattern of net/http without the syntax that OpenAPI lacks.
func documentedPath(pattern string) string {
	return strings.NewReplacer("...}", "}", "{$}", "").Replace(pattern)
}

// movePath gives the operations of a path another path, except those whose method is taken there.
func movePath(paths object, from, to string) {
	if paths[to] == nil {
		paths[to] = object{}
	}
	source := objectAt(paths, from)
	target := objectAt(paths, to)
	for method, op := range source {
		if target[method] == nil {
			target[method] = op
			delete(source, method)
		}
	}
	if len(source) == 0 {
		delete(paths, from)
	}
}

// correctKeywords removes a keyword of huma that OpenAPI lacks, and adds null to the enum of a nullable value.
func correctKeywords(s object) {
	if _, isKeyword := s["patternDescription"].(string); isKeyword { // otherwise it is a property with that name
		delete(s, "patternDescription")
	}
	types, _ := s["type"].([]any)
	if enum, ok := s["enum"].([]any); ok && slices.Contains(types, any("null")) && !slices.Contains(enum, nil) {
		s["enum"] = append(enum, nil)
	}
}
