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

// docsPolicy lets the docs page load from this server alone. Its two inline scripts are the library's own.
const docsPolicy = "default-src 'self'; script-src 'self' 'unsafe-inline'; style-src 'self' 'unsafe-inline'; " +
	"img-src 'self' data:; frame-ancestors 'none'; base-uri 'none'; form-action 'none'"

// Mount serves the document and a page that shows it, both from the binary: no CDN is asked.
func Mount(mux *http.ServeMux, title string, document func() []byte) {
	mux.HandleFunc("GET /openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		body := document()
		w.Header().Set("Content-Type", "application/openapi+json")
		_, _ = w.Write(body) // the client hung up: nobody is left to tell
	})
	page := v5emb.NewHandlerWithConfig(swgui.Config{
		Title: title, SwaggerJSON: "/openapi.json", BasePath: "/docs/", HideCurl: false,
	})
	serve := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", docsPolicy)
		page.ServeHTTP(w, r)
	}
	mux.HandleFunc("GET /docs/", serve)
	mux.Handle("GET /docs", http.RedirectHandler("/docs/", http.StatusPermanentRedirect))
}

// SchemaPrefix is where the document has its schemas.
const SchemaPrefix = "#/components/schemas/"

// Render writes the document as tools read it. Huma knows more of a schema than OpenAPI, and holds answers to the rules of requests:
// a request has no other members than those described, and an answer may have more in a later release.
// The operations in lenient, by ID, accept other members too.
func Render(api *huma.OpenAPI, lenient map[string]bool) ([]byte, error) {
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
	maps.DeleteFunc(schemas, func(name string, _ any) bool { return !used[name] }) // huma adds Problem whatever the ErrorFormat is
	for name, schema := range schemas {
		walkObjects(schema, func(s map[string]any) {
			if !strictSchemas[name] && s["additionalProperties"] == false {
				delete(s, "additionalProperties")
			}
		})
	}
	walkObjects(doc, func(s map[string]any) {
		if _, isKeyword := s["patternDescription"].(string); isKeyword { // else it is a property of that name
			delete(s, "patternDescription")
		}
	})
	return json.MarshalIndent(doc, "", "  ")
}

// objectAt returns an object inside of others, nil where there is none.
func objectAt(in map[string]any, path ...string) map[string]any {
	for _, name := range path {
		in, _ = in[name].(map[string]any)
	}
	return in
}

// collectRefs notes the names of all schemas that a value refers to, also by others.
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

// walkObjects shows every object in a value.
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
