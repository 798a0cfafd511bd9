// Package openapi renders huma's OpenAPI document, and serves it with a page that shows it. It is machinery of package web.
package openapi

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/swaggest/swgui"
	"github.com/swaggest/swgui/v5emb"
)

// docsPolicy is the Content-Security-Policy of the docs page, which may load resources only from this server. Inline scripts are
// allowed because swgui's page has two.
const docsPolicy = "default-src 'self'; script-src 'self' 'unsafe-inline'; style-src 'self' 'unsafe-inline'; " +
	"img-src 'self' data:; frame-ancestors 'none'; base-uri 'none'; form-action 'none'"

// Mount serves the document at /openapi.json, and a page that shows it at /docs/. The page's files are in the binary, so browsers
// contact no CDN.
func Mount(mux *http.ServeMux, title string, document func() []byte) {
	mux.HandleFunc("GET /openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		body := document()
		w.Header().Set("Content-Type", "application/openapi+json")
		_, _ = w.Write(body) // fails only if the client has disconnected
	})
	page := v5emb.NewHandlerWithConfig(swgui.Config{
		Title: title, SwaggerJSON: "/openapi.json", BasePath: "/docs/", HideCurl: false,
		AppendHead: `<meta name="viewport" content="width=device-width">`, // without it, a phone lays the page out 980 pixels wide
	})
	serve := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", docsPolicy)
		page.ServeHTTP(w, r)
	}
	mux.HandleFunc("GET /docs/", serve)
	mux.Handle("GET /docs", http.RedirectHandler("/docs/", http.StatusPermanentRedirect))
}

// SchemaPrefix is the prefix of a reference to a schema in the document.
const SchemaPrefix = "#/components/schemas/"

// Render encodes the OpenAPI document as JSON, adjusted for the tools that read it. It removes unused schemas, and a keyword of huma
// that OpenAPI lacks.
//
// Huma forbids additional properties in all schemas. Render keeps that rule only for request bodies, because a response may gain
// members in a later release. Operations whose ID is true in lenient accept additional properties in requests too.
//
// The cost is that a type which occurs in both requests and responses, such as the item of an order, forbids additional properties in
// responses too.
func Render(api *huma.OpenAPI, lenient map[string]bool) ([]byte, error) {
	raw, err := json.Marshal(api)
	if err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber() // keeps numbers as they were written
	var doc map[string]any
	if err := d.Decode(&doc); err != nil {
		return nil, err
	}
	schemas := objectAt(doc, "components", "schemas")
	strictSchemas := make(map[string]bool)
	for _, path := range objectAt(doc, "paths") {
		for _, op := range path.(map[string]any) {
			if op, ok := op.(map[string]any); ok {
				if id, _ := op["operationId"].(string); !lenient[id] {
					collectRefs(op["requestBody"], schemas, strictSchemas)
				}
			}
		}
	}
	used := make(map[string]bool)
	collectRefs(doc["paths"], schemas, used)
	maps.DeleteFunc(schemas, func(name string, _ any) bool { return !used[name] }) // huma adds Problem even with a custom ErrorFormat
	for name, schema := range schemas {
		walkObjects(schema, func(s map[string]any) {
			if !strictSchemas[name] && s["additionalProperties"] == false {
				delete(s, "additionalProperties")
			}
		})
	}
	walkObjects(doc, func(s map[string]any) {
		if _, isKeyword := s["patternDescription"].(string); isKeyword { // otherwise it is a property with that name
			delete(s, "patternDescription")
		}
	})
	return json.MarshalIndent(doc, "", "  ")
}

// objectAt returns the nested JSON object at a path, or nil if there is none.
func objectAt(in map[string]any, path ...string) map[string]any {
	for _, name := range path {
		in, _ = in[name].(map[string]any)
	}
	return in
}

// collectRefs adds to names all schemas that v refers to, directly or through other schemas.
func collectRefs(v any, schemas map[string]any, names map[string]bool) {
	walkObjects(v, func(s map[string]any) {
		ref, _ := s["$ref"].(string)
		name, found := strings.CutPrefix(ref, SchemaPrefix)
		if found && !names[name] {
			names[name] = true
			collectRefs(schemas[name], schemas, names)
		}
	})
}

// walkObjects calls fn for every JSON object in v.
func walkObjects(v any, fn func(map[string]any)) {
	switch v := v.(type) {
	case map[string]any:
		fn(v)
		for _, inner := range v {
			walkObjects(inner, fn)
		}
	case []any:
		for _, inner := range v {
			walkObjects(inner, fn)
		}
	}
}
