package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/grpcwire"
	"holon/transport/runtime/http/httpchain"
	"holon/transport/runtime/http/jsonbody"
	"holon/transport/runtime/http/openapi"
	"holon/transport/runtime/tracedetail"
)

// WriteProblem sends any error as an HTTP error response. It is for an http.Handler or a middleware; a handler that was passed to Add
// returns its error instead. The client does not get the cause of an internal error, so WriteProblem logs it. A failure to read the
// request's body is the client's error, and no internal one.
func WriteProblem(w http.ResponseWriter, r *http.Request, err error) {
	p := ProblemOf(r.Context(), err)
	if p.Status == http.StatusInternalServerError && isClientsBodyError(r, err) {
		p = ProblemOf(r.Context(), unreadableBodyError(err))
	}
	if cause := p.causeToLog(); cause != nil {
		if log := cmp.Or(httpchain.LoggerOf(r.Context()), requestStateOf(w).log); log != nil {
			log.ErrorContext(tracedetail.AsCause(r.Context()), "request failed", "err", cause, "at", tracedetail.CallSite())
		}
	}
	writeProblem(w, r, p)
}

// WriteRefusal sends an error with an HTTP status that no status.Code maps to, such as 502. code and detail become the problem's
// fields.
func WriteRefusal(w http.ResponseWriter, r *http.Request, httpStatus int, code, detail string) {
	p := newProblem(r.Context(), httpStatus, detail)
	p.Code = code
	writeProblem(w, r, p)
}

// writeProblem sends an error response directly, without huma. It also stores the error's code and reason for the list of recent
// failed requests. A call by gRPC, gRPC-Web or Connect gets the error in its own protocol.
func writeProblem(w http.ResponseWriter, r *http.Request, p *Problem) {
	callctx.JournalOf(r.Context()).Fail(p.Code)
	switch state := requestStateOf(w); {
	case p.denialReason != "":
		state.denialCode, state.reason = p.Code, p.denialReason
	case p.Status >= http.StatusInternalServerError || p.Status == http.StatusRequestTimeout:
		state.reason = p.Detail // the detail of other client errors may contain personal data
	}
	if grpcwire.IsCall(r) || hasBegunMessages(w) {
		writeCallError(w, r, p)
		return
	}
	d := authAndErrorSettingsOf(r.Context())
	if d.errors.isCustom() {
		if s := findWriter[*problemConverter](w); s != nil {
			s.passThrough = true
		}
	}
	body := d.errors.prepareResponse(w.Header(), r, p)
	w.WriteHeader(p.Status)
	if r.Method != http.MethodHead {
		_, _ = w.Write(body) // fails only if the client has disconnected
	}
}

// errorWriter logs internal errors, and encodes problems in the API's ErrorFormat.
type errorWriter struct {
	format ErrorFormat
	page   ErrorPage
	log    *slog.Logger
	// problemRoutes has the patterns of the routes on which a request can ask for the default format; see RouteTable.OfferProblemFormat.
	problemRoutes map[string]bool
}

// formatFor returns the format of the errors for a request.
func (ew errorWriter) formatFor(r *http.Request) ErrorFormat {
	if ew.problemRoutes[r.Pattern] && r.Header.Get("Holon-Errors") == "problem" {
		return ErrorFormat{}
	}
	return ew.format
}

// isCustom reports whether the program has chosen its own format, or an error page.
func (ew errorWriter) isCustom() bool { return ew.format.body != nil || ew.page != nil }

// logAndConvertToProblem converts an error into a Problem, and logs the cause of an internal error.
func (ew errorWriter) logAndConvertToProblem(ctx context.Context, err error) *Problem {
	p := ProblemOf(ctx, err)
	if cause := p.causeToLog(); cause != nil {
		ew.log.ErrorContext(tracedetail.AsCause(ctx), "request failed", "err", cause)
	}
	if isErrorStatus(p.Status) {
		callctx.JournalOf(ctx).Fail(p.Code) // huma writes this problem, so writeProblem does not record it
	}
	return p
}

// reject sends the error response for a request that was refused before it reached the route's handler.
func (ew errorWriter) reject(c huma.Context, err error) {
	r, w := humago.Unwrap(c)
	writeProblem(w, r, ew.logAndConvertToProblem(c.Context(), err))
}

// prepareResponse sets the headers of an error response and returns its body.
func (ew errorWriter) prepareResponse(h http.Header, r *http.Request, p *Problem) []byte {
	mediaType, body, err := ew.formatFor(r).encode(r, p)
	if err != nil {
		ew.log.ErrorContext(r.Context(), "the gateway's Errors function failed: the client gets a problem document", "err", err)
	}
	for name, values := range p.header {
		if name == "Set-Cookie" || name == "Vary" {
			values = slices.Concat(h[name], values)
		}
		h[name] = slices.Clip(values)
	}
	if ew.page != nil {
		h.Add("Vary", "Accept")
	}
	if ew.page != nil && acceptsHTML(r) {
		if page, err := ew.page.render(r, p); err != nil {
			ew.log.ErrorContext(r.Context(), "the gateway's ErrorPage failed: the browser gets JSON", "err", err)
		} else {
			mediaType, body = "text/html; charset=utf-8", page
		}
	}
	h.Set("Content-Type", mediaType)
	return body
}

// routeError carries a handler's error response through huma to RouteTable.encodeResponse. It hides the response's headers, which huma
// would otherwise write a second time.
type routeError struct{ problem *Problem }

func (e routeError) Error() string { return e.problem.Detail }

func (e routeError) GetStatus() int { return e.problem.Status }

// ErrorFormat defines the body of an API's error responses. The zero value sends a Problem as application/problem+json. ErrorsAs makes
// other formats.
type ErrorFormat struct {
	body      func(*http.Request, *Problem) any
	bodyType  reflect.Type
	mediaType string
}

// ErrorsAs returns the format in which body makes the JSON of each Problem. web.ErrorsAs has the rules.
func ErrorsAs[T any](body func(r *http.Request, p *Problem) T) ErrorFormat {
	f := ErrorFormat{body: func(r *http.Request, p *Problem) any { return body(r, p) }, bodyType: reflect.TypeFor[T](), mediaType: jsonbody.MediaType}
	if filter, ok := reflect.New(jsonbody.Deref(f.bodyType)).Interface().(huma.ContentTypeFilter); ok {
		f.mediaType = filter.ContentType(jsonbody.MediaType)
	}
	return f
}

func (f ErrorFormat) validate() error {
	if f.body != nil && !strings.Contains(f.mediaType, "json") {
		return fmt.Errorf("the gateway's Errors are written as JSON, but %s has the ContentType %q: use a JSON media type", f.bodyType, f.mediaType)
	}
	return nil
}

// openAPIContent describes the error body for the OpenAPI document.
func (f ErrorFormat) openAPIContent(schemas *openapi.ReplySchemas) map[string]*huma.MediaType {
	if f.body == nil {
		return map[string]*huma.MediaType{problemMediaType: {Schema: schemas.Schema(reflect.TypeFor[Problem](), true, "Problem")}}
	}
	return map[string]*huma.MediaType{f.mediaType: {Schema: schemas.Schema(f.bodyType, true, "Error")}}
}

// encode returns the media type and the body of an error response. If a custom format from ErrorsAs fails, encode returns the default
// encoding together with the error. The client thus always gets a response, even during the recovery from a panic.
func (f ErrorFormat) encode(r *http.Request, p *Problem) (mediaType string, body []byte, err error) {
	if f.body != nil {
		if body, err = f.encodeCustom(r, p); err == nil {
			return f.mediaType, body, nil
		}
	}
	body, _ = jsonbody.Marshal(p) // strings and numbers cannot fail
	if len(p.extensions) > 0 {
		all := maps.Clone(p.extensions)
		_ = json.Unmarshal(body, &all) // the standard members override extensions
		body, _ = jsonbody.Marshal(all)
	}
	return problemMediaType, body, err
}

// encodeCustom encodes a problem with the function that was passed to ErrorsAs. A panic in that function becomes an error. If the
// function sets p.Status to a status that is not an error, the original status is restored.
func (f ErrorFormat) encodeCustom(r *http.Request, p *Problem) (body []byte, err error) {
	httpStatus := p.Status
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("it panicked: %v", v)
		}
		if !isErrorStatus(p.Status) {
			p.Status = httpStatus
		}
	}()
	for i := range p.Errors {
		p.Errors[i].originalMessage = p.Errors[i].Message
	}
	var encoded bytes.Buffer
	err = jsonbody.EncodeReply(&encoded, f.body(r, p))
	return encoded.Bytes(), err
}

func isErrorStatus(httpStatus int) bool { return httpStatus >= 400 && httpStatus <= 599 }

// maxConvertedProblem is the size in bytes of the largest problem+json response that is converted to the API's custom error format.
const maxConvertedProblem = 64 << 10

// problemConverter is a ResponseWriter that converts problem+json responses to the API's custom ErrorFormat. It is used for modules
// that have their own http.Handler. Such a handler may run on another node, which lacks the format.
type problemConverter struct {
	http.ResponseWriter
	// status is the HTTP status of the buffered error response, or 0 if nothing is buffered.
	status int
	buffer bytes.Buffer
	// passThrough is true if the response must not be converted, because the gateway itself writes the error in the right format. The
	// media type alone does not show that, since a custom format may also use problem+json.
	passThrough bool
}

func (pc *problemConverter) WriteHeader(code int) {
	if h := pc.Header(); !pc.passThrough && isErrorStatus(code) && h.Get("Content-Type") == problemMediaType && h.Get("Content-Encoding") == "" {
		pc.status = code
		return
	}
	pc.ResponseWriter.WriteHeader(code)
}

func (pc *problemConverter) Write(p []byte) (int, error) {
	if pc.status != 0 && pc.buffer.Len()+len(p) > maxConvertedProblem {
		pc.sendBuffer()
	}
	if pc.status != 0 {
		return pc.buffer.Write(p)
	}
	return pc.ResponseWriter.Write(p)
}

// FlushError flushes the response, unless an error response is being buffered for conversion.
func (pc *problemConverter) FlushError() error {
	if pc.status != 0 {
		return nil
	}
	return http.NewResponseController(pc.ResponseWriter).Flush()
}

// Unwrap lets http.ResponseController find the connection.
func (pc *problemConverter) Unwrap() http.ResponseWriter { return pc.ResponseWriter }

// sendBuffer sends the status and the buffered bytes, and ends the buffering.
func (pc *problemConverter) sendBuffer() {
	pc.ResponseWriter.WriteHeader(pc.status)
	_, _ = pc.ResponseWriter.Write(pc.buffer.Bytes()) // fails only if the client has disconnected
	pc.status = 0
}

// sendConvertedError converts a buffered error response to the API's format, and sends it. It is called when the handler has returned.
func (pc *problemConverter) sendConvertedError(r *http.Request, cv *authAndErrorSettings) {
	if pc.status == 0 {
		return
	}
	var p Problem
	if json.Unmarshal(pc.buffer.Bytes(), &p) == nil && p.Type == blankProblemType && p.Code != "" { // converts only documents that WriteProblem made
		p.Status = pc.status
		if p.Status == http.StatusUnauthorized && pc.Header().Get("WWW-Authenticate") == defaultAuthAndErrorSettings.authChallenge() {
			p.GetHeaders().Set("WWW-Authenticate", cv.authChallenge())
		}
		pc.Header().Del("Content-Length")
		pc.buffer.Reset()
		pc.buffer.Write(cv.errors.prepareResponse(pc.Header(), r, &p))
		pc.status = p.Status
	}
	pc.sendBuffer()
}
