package proxy

import (
	"net/http"
	"strings"

	"holon/modules/gateway/internal/routes"
	"holon/transport/web"
)

// cors is what pages of other origins may on a route, nil where its service says so itself.
func cors(c *routes.Compiled) *web.CORS {
	said := c.CORS.Web()
	if said != nil && len(said.Methods) == 0 {
		said.Methods = c.Methods
	}
	return said
}

// terse passes on of an answer whether a page may send something. A service that takes no notice of methods would tell everybody more.
type terse struct{ http.ResponseWriter }

// WriteHeader keeps what is for browsers, and what the gateway says of its limits.
func (t terse) WriteHeader(code int) {
	for name := range t.Header() {
		switch name {
		case "Vary", "Retry-After", "Ratelimit", "Ratelimit-Policy", web.RequestIDHeader:
		default:
			if !strings.HasPrefix(name, "Access-Control-") {
				t.Header().Del(name)
			}
		}
	}
	t.ResponseWriter.WriteHeader(code)
}

// Write takes the body, which no browser reads.
func (t terse) Write(p []byte) (int, error) { return len(p), nil }

// Unwrap lets http.ResponseController find the connection.
func (t terse) Unwrap() http.ResponseWriter { return t.ResponseWriter }
