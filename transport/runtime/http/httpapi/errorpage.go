package httpapi

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// ErrorPage writes the HTML of an error for a browser. web.ErrorPage has the rules.
type ErrorPage func(w io.Writer, r *http.Request, p *Problem) error

// render returns the page for a problem. A panic becomes an error.
func (page ErrorPage) render(r *http.Request, p *Problem) (_ []byte, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("it panicked: %v", v)
		}
	}()
	var html bytes.Buffer
	err = page(&html, r, new(*p)) // a copy, so that the page cannot change the status
	return html.Bytes(), err
}

// acceptsHTML reports whether a request comes from a browser that opens a page or sends a form. API clients accept JSON or */* instead.
func acceptsHTML(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept"), "text/html") }
