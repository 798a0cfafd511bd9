package web

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web/internal/binding"
	"holon/transport/web/internal/jsonbody"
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
	switch v := visitOf(w); {
	case p.denial != "":
		v.denied, v.why = p.Code, p.denial
	case p.Status >= http.StatusInternalServerError || p.Status == http.StatusRequestTimeout:
		v.why = p.Detail // of what clients did wrong, it could be about persons
	}
	if isGRPC(r) {
		writeGRPC(w, p)
		return
	}
	d := dialectOf(r.Context())
	if d.errors.custom() {
		if s := unwrap[*restater](w); s != nil {
			s.own = true
		}
	}
	body := d.errors.prepare(w.Header(), r, p)
	w.WriteHeader(p.Status)
	if r.Method != http.MethodHead {
		_, _ = w.Write(body) // the client hung up: nobody is left to tell
	}
}

// errorWriter logs errors and writes them in an API's format.
type errorWriter struct {
	format ErrorFormat
	log    *slog.Logger
}

// custom reports whether the program has chosen the format.
func (ew errorWriter) custom() bool { return ew.format.body != nil }

// problem turns an owner's error into the answer. A cause that is still there has not been logged by a call's guard.
func (ew errorWriter) problem(ctx context.Context, err error) *Problem {
	p := ProblemOf(ctx, err)
	if e, closed := errors.AsType[*status.Error](p.cause); p.hidden != nil {
		ew.log.ErrorContext(ctx, "request failed", "err", fmt.Errorf("%w: %w", p.cause, p.hidden))
	} else if p.Status == http.StatusInternalServerError && (!closed || e.Unwrap() != nil) {
		ew.log.ErrorContext(ctx, "request failed", "err", p.cause)
	}
	if isFailure(p.Status) {
		contract.JournalOf(ctx).Fail(p.Code) // huma writes it, and does not say so
	}
	return p
}

// refuse answers before huma had a chance to.
func (ew errorWriter) refuse(c huma.Context, err error) {
	r, w := humago.Unwrap(c)
	writeProblem(w, r, ew.problem(c.Context(), err))
}

// prepare sets the headers of an error response and returns its body. Every error that the edge sends goes through it.
func (ew errorWriter) prepare(h http.Header, r *http.Request, p *Problem) []byte {
	mediaType, body, err := ew.format.encode(r, p)
	if err != nil {
		ew.log.ErrorContext(r.Context(), "the gateway's Errors function failed: the client gets a problem document", "err", err)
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

func (f failure) Error() string { return f.problem.Detail }

func (f failure) GetStatus() int { return f.problem.Status }

// ErrorFormat is the body of an API's error responses. The zero value is Problem, as application/problem+json. ErrorsAs makes others.
type ErrorFormat struct {
	body      func(*http.Request, *Problem) any
	bodyType  reflect.Type
	mediaType string
}

// ErrorsAs sends every error as the JSON of what body returns, and puts the schema of T into the OpenAPI document. The media type is
// application/json, unless T has the method ContentType(string) string.
//
// The function may change p.Status and p.GetHeaders(). It is called concurrently, also under overload, so it should be cheap. For input
// that is not valid HTTP, r is an empty GET request.
func ErrorsAs[T any](body func(r *http.Request, p *Problem) T) ErrorFormat {
	f := ErrorFormat{body: func(r *http.Request, p *Problem) any { return body(r, p) }, bodyType: reflect.TypeFor[T](), mediaType: jsonbody.MediaType}
	if filter, ok := reflect.New(binding.Deref(f.bodyType)).Interface().(huma.ContentTypeFilter); ok {
		f.mediaType = filter.ContentType(jsonbody.MediaType)
	}
	return f
}

func (f ErrorFormat) check() error {
	if f.body != nil && !strings.Contains(f.mediaType, "json") {
		return fmt.Errorf("the gateway's Errors are written as JSON, but %s has the ContentType %q: use a JSON media type", f.bodyType, f.mediaType)
	}
	return nil
}

// content describes the body in the document.
func (f ErrorFormat) content(schemas huma.Registry) map[string]*huma.MediaType {
	if f.body == nil {
		return map[string]*huma.MediaType{problemType: {Schema: schemas.Schema(reflect.TypeFor[Problem](), true, "Problem")}}
	}
	return map[string]*huma.MediaType{f.mediaType: {Schema: schemas.Schema(f.bodyType, true, "Error")}}
}

// encode returns the media type and the body for a problem. If the program's function fails, it returns the problem itself beside the error:
// the client still gets a response, also while a panic is being answered.
func (f ErrorFormat) encode(r *http.Request, p *Problem) (mediaType string, body []byte, err error) {
	if f.body != nil {
		if body, err = f.encodeOwn(r, p); err == nil {
			return f.mediaType, body, nil
		}
	}
	body, _ = jsonbody.Marshal(p) // strings and numbers cannot fail
	if len(p.members) > 0 {
		all := maps.Clone(p.members)
		_ = json.Unmarshal(body, &all) // the problem's own members win
		body, _ = jsonbody.Marshal(all)
	}
	return problemType, body, err
}

func (f ErrorFormat) encodeOwn(r *http.Request, p *Problem) (body []byte, err error) {
	httpStatus := p.Status
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("it panicked: %v", v)
		}
		if !isFailure(p.Status) {
			p.Status = httpStatus
		}
	}()
	for i := range p.Errors {
		p.Errors[i].original = p.Errors[i].Message
	}
	return jsonbody.Marshal(f.body(r, p))
}

func isFailure(httpStatus int) bool { return httpStatus >= 400 && httpStatus <= 599 }

// maxRestated is the size of the largest problem document that is converted.
const maxRestated = 64 << 10

// restater converts the problem documents of a module's plain handler to the API's ErrorFormat. The handler may run on another node,
// which does not know the format.
type restater struct {
	http.ResponseWriter
	// status is that of the problem that is held back, 0 while there is none.
	status int
	held   bytes.Buffer
	// own says that the gateway answers itself, in the right format, which may have the media type of problems too.
	own bool
}

func (s *restater) WriteHeader(code int) {
	if h := s.Header(); !s.own && isFailure(code) && h.Get("Content-Type") == problemType && h.Get("Content-Encoding") == "" {
		s.status = code
		return
	}
	s.ResponseWriter.WriteHeader(code)
}

func (s *restater) Write(p []byte) (int, error) {
	if s.status != 0 && s.held.Len()+len(p) > maxRestated {
		s.release()
	}
	if s.status != 0 {
		return s.held.Write(p)
	}
	return s.ResponseWriter.Write(p)
}

// FlushError sends nothing of a problem that is held back.
func (s *restater) FlushError() error {
	if s.status != 0 {
		return nil
	}
	return http.NewResponseController(s.ResponseWriter).Flush()
}

// Unwrap lets http.ResponseController find the connection.
func (s *restater) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// release sends what is held back as it is.
func (s *restater) release() {
	s.ResponseWriter.WriteHeader(s.status)
	_, _ = s.ResponseWriter.Write(s.held.Bytes()) // the client hung up: nobody is left to tell
	s.status = 0
}

// finish is called when the handler has returned.
func (s *restater) finish(r *http.Request, d *dialect) {
	if s.status == 0 {
		return
	}
	var p Problem
	if json.Unmarshal(s.held.Bytes(), &p) == nil && p.Type == blankType && p.Code != "" { // else it is not one of WriteProblem's
		p.Status = s.status
		if p.Status == http.StatusUnauthorized && s.Header().Get("WWW-Authenticate") == standard.challenge() {
			p.GetHeaders().Set("WWW-Authenticate", d.challenge())
		}
		s.Header().Del("Content-Length")
		s.held.Reset()
		s.held.Write(d.errors.prepare(s.Header(), r, &p))
		s.status = p.Status
	}
	s.release()
}
