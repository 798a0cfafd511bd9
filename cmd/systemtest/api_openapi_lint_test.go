package systemtest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
)

// TestOpenAPIPassesLint checks that the OpenAPI document follows the rules of common OpenAPI linters.
func TestOpenAPIPassesLint(t *testing.T) {
	t.Parallel()
	node := modulestest.Start(t, modulestest.InProcess, standardModules())
	require.Empty(t, lintOpenAPI(t, node.API.Document()))
}

// TestOpenAPILinter checks that lintOpenAPI finds each kind of fault in a small document.
func TestOpenAPILinter(t *testing.T) {
	t.Parallel()
	const good = `{"info": {"license": {"name": "MIT"}}, "servers": [{"url": "/"}], "paths": {"/a": {"get": {
		"operationId": "a", "summary": "A", "tags": ["a"], "security": [],
		"responses": {"200": {"content": {"text/plain": {"schema": {"$ref": "#/components/schemas/A"}}}}, "422": {"content": {"text/plain": {}}}}
	}}}, "components": {"schemas": {"A": {"type": "string"}}}}`
	require.Empty(t, lintOpenAPI(t, []byte(good)))
	for _, row := range [][3]string{
		{`"servers": [{"url": "/"}]`, `"servers": []`, "no servers"},
		{`{"name": "MIT"}`, `{}`, "no license"},
		{`"security": [],`, ``, "get /a has no security"},
		{`"summary": "A",`, ``, "get /a has no summary"},
		{`"content": {"text/plain": {"schema": {"$ref": "#/components/schemas/A"}}}`, `"description": "OK"`, "get /a does not say what 200 has"},
		{`"422"`, `"201"`, "get /a has no answer 4xx"},
		{`"A": {"type": "string"}`, `"A": {"type": "string"}, "B": {}`, "nothing refers to #/components/schemas/B"},
		{`"A": {"type": "string"}`, `"B": {}`, "#/components/schemas/A is not there"},
		{`"type": "string"`, `"typ": "string"`, "#/components/schemas/A: OpenAPI knows no typ"},
		{`"type": "string"`, `"properties": {"x": {"items": {"min": 1}}}`, "#/components/schemas/A.x[]: OpenAPI knows no min"},
	} {
		require.Contains(t, good, row[0])
		require.Contains(t, strings.Join(lintOpenAPI(t, []byte(strings.Replace(good, row[0], row[1], 1))), "\n"), row[2])
	}
}

// openAPILinter collects the problems of an OpenAPI document.
type openAPILinter struct {
	problems []string
	refs     map[string]bool
}

func (f *openAPILinter) expect(ok bool, format string, args ...any) {
	if !ok {
		f.problems = append(f.problems, fmt.Sprintf(format, args...))
	}
}

// lintOpenAPI returns the problems of an OpenAPI document.
func lintOpenAPI(t *testing.T, document []byte) []string {
	t.Helper()
	var doc struct {
		Info struct {
			License struct{ Name string }
		}
		Servers []struct{ URL string }
		Paths   map[string]map[string]struct {
			OperationID, Summary string
			Tags                 []string
			Security             *[]any
			Responses            map[string]struct{ Content map[string]any }
		}
		Components map[string]map[string]any
	}
	require.NoError(t, json.Unmarshal(document, &doc))
	f := &openAPILinter{refs: make(map[string]bool)}
	f.expect(len(doc.Servers) > 0, "no servers")
	f.expect(doc.Info.License.Name != "", "no license")
	ids := make(map[string]bool)
	for path, methods := range doc.Paths {
		for method, op := range methods {
			name := method + " " + path
			f.expect(op.Security != nil, "%s has no security, not even none", name)
			f.expect(op.Summary != "" && len(op.Tags) > 0, "%s has no summary or tag", name)
			f.expect(op.OperationID != "" && !ids[op.OperationID], "%s has no id of its own", name)
			ids[op.OperationID] = true
			refuses := false
			for code, answer := range op.Responses {
				refuses = refuses || code[0] == '4'
				f.expect(code == "204" || code == "303" || code == "304" || len(answer.Content) > 0, "%s does not say what %s has", name, code)
			}
			f.expect(refuses, "%s has no answer 4xx", name)
		}
	}
	var all any
	require.NoError(t, json.Unmarshal(document, &all))
	f.collectRefs(all)
	there := make(map[string]bool)
	for kind, components := range doc.Components {
		for name, c := range components {
			pointer := "#/components/" + kind + "/" + name
			there[pointer] = true
			if kind == "schemas" {
				f.expect(f.refs[pointer], "nothing refers to %s", pointer)
				f.checkSchema(pointer, c)
			}
		}
	}
	for ref := range f.refs {
		f.expect(there[ref], "%s is not there", ref)
	}
	return f.problems
}

// collectRefs records every $ref in v.
func (f *openAPILinter) collectRefs(v any) {
	switch v := v.(type) {
	case map[string]any:
		if ref, ok := v["$ref"].(string); ok {
			f.refs[ref] = true
		}
		for _, inner := range v {
			f.collectRefs(inner)
		}
	case []any:
		for _, inner := range v {
			f.collectRefs(inner)
		}
	}
}

// schemaKeywords are the keywords of JSON Schema and OpenAPI that the document may use.
var schemaKeywords = []string{
	"$ref", "type", "format", "description", "examples", "default", "enum", "properties", "required", "additionalProperties", "items", "readOnly", "deprecated",
	"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf", "minLength", "maxLength", "pattern", "minItems", "maxItems", "uniqueItems", "contentEncoding",
}

// checkSchema reports unknown keywords, which tools ignore or refuse.
func (f *openAPILinter) checkSchema(at string, v any) {
	s, ok := v.(map[string]any)
	if !ok {
		return // true and false are schemas too
	}
	for name := range s {
		f.expect(slices.Contains(schemaKeywords, name), "%s: OpenAPI knows no %s", at, name)
	}
	properties, _ := s["properties"].(map[string]any)
	for name, p := range properties {
		f.checkSchema(at+"."+name, p)
	}
	f.checkSchema(at+"[]", s["items"])
	f.checkSchema(at+"{}", s["additionalProperties"])
}
