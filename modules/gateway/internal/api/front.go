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

// FrontPage is what the page shows: the API's title, and the name and version of the program.
type FrontPage struct{ Title, Program, Version string }

// NewFrontPageHandler is the page for people who open the public port in a browser while no module takes /.
func NewFrontPageHandler(data FrontPage) (http.Handler, error) {
	t, err := template.New("front").Parse(frontPageTemplate)
	if err != nil {
		return nil, err
	}
	var page bytes.Buffer
	if err := t.Execute(&page, data); err != nil {
		return nil, err
	}
	// The policy allows the page its own style sheet and nothing else.
	_, style, _ := strings.Cut(page.String(), "<style>")
	style, _, _ = strings.Cut(style, "</style>")
	sum := sha256.Sum256([]byte(style))
	policy := "default-src 'none'; style-src 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'; " +
		"frame-ancestors 'none'; base-uri 'none'; form-action 'none'"
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Security-Policy", policy)
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.Header().Set("Cache-Control", "no-cache") // a module may take the path tomorrow
		_, _ = w.Write(page.Bytes())                // the client hung up: nobody is left to tell
	}), nil
}
