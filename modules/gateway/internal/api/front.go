package api

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"html/template"
	"net/http"
	"strings"
)

//go:embed front.html
var frontPageTemplate string

// FrontPage is the data for the front page: the API's title, and the program's name and version.
type FrontPage struct{ Title, Program, Version string }

// NewFrontPageHandler returns the handler for the page that a browser shows at /, unless a module serves that path.
func NewFrontPageHandler(data FrontPage) (http.Handler, error) {
	t, err := template.New("front").Parse(frontPageTemplate)
	if err != nil {
		return nil, err
	}
	var page bytes.Buffer
	if err := t.Execute(&page, data); err != nil {
		return nil, err
	}
	// The Content-Security-Policy allows the page's own style sheet and nothing else.
	_, style, _ := strings.Cut(page.String(), "<style>")
	style, _, _ = strings.Cut(style, "</style>")
	sum := sha256.Sum256([]byte(style))
	policy := "default-src 'none'; style-src 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'; " +
		"frame-ancestors 'none'; base-uri 'none'; form-action 'none'"
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Security-Policy", policy)
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.Header().Set("Cache-Control", "no-cache") // a module may serve this path after the next deployment
		_, _ = w.Write(page.Bytes())                // fails only if the client has disconnected
	}), nil
}
