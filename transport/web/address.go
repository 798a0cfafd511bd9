package web

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

// tokenParameter is that of RFC 6750, 2.3.
const tokenParameter = "access_token"

// TokenOfPage puts an access token that is in the address of a page's stream where others send theirs, and reports whether there was one.
// EventSource and WebSocket cannot set an Authorization header. All other requests can, and a token in their address is none.
func TokenOfPage(r *http.Request) bool {
	streams := strings.EqualFold(r.Header.Get("Upgrade"), "websocket") || strings.HasPrefix(r.Header.Get("Accept"), "text/event-stream")
	return streams && r.Method == http.MethodGet && takeToken(r)
}

// takeToken takes the token out of the address, so that nobody behind writes it down. Of two, neither is good.
func takeToken(r *http.Request) bool {
	if _, sent := r.Header["Authorization"]; sent || !strings.Contains(r.URL.RawQuery, tokenParameter+"=") {
		return false
	}
	var rest, tokens []string
	for part := range strings.SplitSeq(r.URL.RawQuery, "&") {
		text, is := strings.CutPrefix(part, tokenParameter+"=")
		if !is {
			rest = append(rest, part)
			continue
		}
		token, err := url.QueryUnescape(text)
		if err != nil {
			token = ""
		}
		tokens = append(tokens, dialectOf(r.Context()).schemes[0]+" "+token)
	}
	if len(tokens) == 0 {
		return false
	}
	r.Header["Authorization"] = tokens
	r.URL.RawQuery = strings.Join(rest, "&")
	r.RequestURI = r.URL.RequestURI()
	return true
}

// tokenOfStream does it for a module's stream, which nobody else asks for.
func tokenOfStream(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	takeToken(r)
	next(c)
}

// tokenParam tells of it in the document.
func tokenParam() *huma.Param {
	return &huma.Param{Name: tokenParameter, In: "query", Schema: &huma.Schema{Type: huma.TypeString},
		Description: "An access token, for pages: EventSource cannot send an Authorization header."}
}
