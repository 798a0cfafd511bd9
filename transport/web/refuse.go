package web

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/contract"
	"holon/transport/status"
)

// WriteProblem answers a request with an error of any kind. It is for plain handlers and middleware; a typed route returns its error.
func WriteProblem(w http.ResponseWriter, r *http.Request, err error) {
	writeProblem(w, r, ProblemOf(r.Context(), err))
}

// WriteRefusal answers with a status that the closed set of errors does not have, such as 502, a code and a sentence.
func WriteRefusal(w http.ResponseWriter, r *http.Request, httpStatus int, code, detail string) {
	p := newProblem(r.Context(), httpStatus, detail)
	p.Code = code
	writeProblem(w, r, p)
}

// writeProblem answers outside of huma.
func writeProblem(w http.ResponseWriter, r *http.Request, p *Problem) {
	contract.JournalOf(r.Context()).Fail(p.Code)
	if v := visitOf(w); v != nil {
		switch {
		case p.denial != "":
			v.denied, v.why = p.Code, p.denial
		case p.Status >= http.StatusInternalServerError || p.Status == http.StatusRequestTimeout:
			v.why = p.Detail // of what clients did wrong, it could be about persons
		}
	}
	if isGRPC(r) {
		writeGRPC(w, p)
		return
	}
	d := dialectOf(r.Context())
	if d.errors.body != nil {
		if s := unwrap[*restater](w); s != nil {
			s.own = true
		}
	}
	body := d.prepare(w.Header(), r, p)
	w.WriteHeader(p.Status)
	if r.Method != http.MethodHead {
		_, _ = w.Write(body) // the client hung up: nobody is left to tell
	}
}

// prepare sets the headers of an error response and returns its body. Every error that the edge sends goes through it.
func (d *dialect) prepare(h http.Header, r *http.Request, p *Problem) []byte {
	mediaType, body, err := d.errors.encode(r, p)
	if err != nil {
		d.log.ErrorContext(r.Context(), "the gateway's Errors function failed: the client gets a problem document", "err", err)
	}
	for name, values := range p.header {
		if name == "Set-Cookie" || name == "Vary" {
			values = slices.Concat(h[name], values)
		}
		h[name] = slices.Clip(values)
	}
	h.Set("Content-Type", mediaType)
	return body
}

// failure carries a route's problem through huma to transform. It has no headers, which huma would write a second time.
type failure struct{ problem *Problem }

func (f failure) Error() string  { return f.problem.Detail }
func (f failure) GetStatus() int { return f.problem.Status }

// buffers hold response bodies between transform and routeAPI.Marshal.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// transform is huma's hook for response bodies. It encodes them before huma sends the status, so that a body which cannot be encoded,
// such as one with NaN, becomes 500. It also prepares the errors of routes and those of huma's validation.
func (a *API) transform(c huma.Context, httpStatus string, body any) (any, error) {
	r, w := humago.Unwrap(c)
	p, _ := body.(*Problem)
	if f, ok := body.(failure); ok {
		p = f.problem
	} else if p == nil || !p.fromHuma {
		encoded := buffers.Get().(*bytes.Buffer)
		encoded.Reset()
		err := a.huma.Marshal(encoded, w.Header().Get("Content-Type"), body)
		if err == nil || httpStatus == "204" || httpStatus == "304" { // huma sends no body with those
			return encoded, nil
		}
		for _, name := range []string{"Cache-Control", "Content-Encoding", "Content-Length", "ETag", "Expires", "Last-Modified"} {
			w.Header().Del(name) // they describe the lost body
		}
		p = a.problem(c.Context(), status.Wrap(fmt.Errorf("encode the response: %w", err)))
	}
	own := w.(*answer)
	if p.denial != "" {
		own.visit.denied, own.visit.why = p.Code, p.denial
	}
	encoded := a.dialect.prepare(w.Header(), r.WithContext(c.Context()), p)
	own.instead = int16(p.Status) // huma has chosen the status already
	return bytes.NewBuffer(encoded), nil
}
