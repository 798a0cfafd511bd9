// Package openapi makes a true OpenAPI document of huma's. [Schemas] describes requests and replies as they are read and written, [Render]
// writes the document, [Mount] serves it with a page that shows it, and a [Checker] holds replies against it.
package openapi

import (
	"net/http"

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
