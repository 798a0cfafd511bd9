package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/status"
)

// Problem is an error as HTTP clients get it: an RFC 9457 document with a code for programs, a hint for people, and the trace ID under
// which the logs have the details.
type Problem struct {
	Type    string       `json:"type" doc:"Always about:blank; the code tells problems apart." example:"about:blank"`
	Title   string       `json:"title" doc:"The HTTP status in words."`
	Status  int          `json:"status" doc:"The HTTP status."`
	Detail  string       `json:"detail" doc:"What went wrong, in a sentence."`
	Code    string       `json:"code" doc:"A stable snake_case name to switch on." example:"not_found"`
	Hint    string       `json:"hint,omitempty" doc:"What to do next."`
	TraceID string       `json:"trace_id,omitempty" doc:"Find the request in the logs by it."`
	Errors  []FieldError `json:"errors,omitempty" doc:"What is wrong where, when the request was invalid."`

	// Details are those of the status.Error, or the JSON members of an error with GetStatus. They are for the function of ErrorsAs.
	Details map[string]string `json:"-"`

	header http.Header
	// extensions are those of a route's own error type, which are sent beside the problem's.
	extensions map[string]json.RawMessage
	cause      error
	// hiddenCauses are the causes that a route has given to a 5xx error of huma. Only the log gets them.
	hiddenCauses error
	// denialReason says to the operator why a token was refused.
	denialReason string
	// fromHuma says that huma is about to write the problem, and not a route that has it as its body.
	fromHuma bool
}

// Error returns the detail.
func (p *Problem) Error() string { return p.Detail }

// GetStatus returns the HTTP status, for huma.
func (p *Problem) GetStatus() int { return p.Status }

// Unwrap returns the error that the problem was made from, for errors.Is and errors.As. It may be nil.
func (p *Problem) Unwrap() error { return p.cause }

const (
	problemMediaType = "application/problem+json"
	blankProblemType = "about:blank"
)

// ContentType makes huma label the body as a problem.
func (p *Problem) ContentType(string) string { return problemMediaType }

// GetHeaders returns the headers that are sent with the problem. The caller may add to them.
func (p *Problem) GetHeaders() http.Header {
	if p.header == nil {
		p.header = make(http.Header, 2)
	}
	return p.header
}

// ProblemOf turns any error into a problem. A status.Error and an error with the method GetStatus() int, such as huma's, keep their status
// and message. Any other says nothing but "internal error".
func ProblemOf(ctx context.Context, err error) *Problem {
	var p *Problem
	if httpErr := asHTTPError(err); httpErr != nil {
		p = problemFromHTTPError(ctx, httpErr)
		p.cause = err
	} else {
		p = problemFromStatus(ctx, status.From(err))
	}
	if headersErr, ok := asOutsideStatus[huma.HeadersError](err); ok {
		for name, values := range errorHeader(headersErr) {
			if name = http.CanonicalHeaderKey(name); name != "Www-Authenticate" || !slices.Equal(values, []string{defaultConventions.challenge()}) {
				p.GetHeaders()[name] = slices.Clone(values) // huma.Error401Unauthorized cannot know the API's challenge
			}
		}
	}
	if (p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests) && p.header.Get("Retry-After") == "" {
		p.GetHeaders().Set("Retry-After", "1")
	}
	return p
}

// errorHeader does not write to the error, as Problem.GetHeaders may: requests can share it.
func errorHeader(err huma.HeadersError) http.Header {
	if p, ok := err.(*Problem); ok {
		return p.header
	}
	return err.GetHeaders()
}

func problemFromStatus(ctx context.Context, e *status.Error) *Problem {
	p := newProblem(ctx, e.Code.HTTP(), e.Message)
	p.Code, p.Hint, p.Errors, p.Details, p.cause = e.Name(), e.Details[status.DetailHint], fieldErrors(e), maps.Clone(e.Details), e
	if after := e.Details[status.DetailRetryAfter]; after != "" {
		p.GetHeaders().Set("Retry-After", after)
	}
	if fault := e.Details[status.DetailTokenFault]; fault != "" {
		p.GetHeaders().Set("WWW-Authenticate", conventionsOf(ctx).challengeWith(challengeParams(fault, e)))
		p.denialReason = e.Message
		if why := e.Unwrap(); why != nil {
			p.denialReason += ": " + why.Error()
		}
	}
	return p
}

// statusClientGone is the customary status of a client that hung up.
const statusClientGone = 499

// newProblem fills in what follows from the HTTP status.
func newProblem(ctx context.Context, httpStatus int, detail string) *Problem {
	p := &Problem{Type: blankProblemType, Title: http.StatusText(httpStatus), Status: httpStatus, Detail: detail}
	if httpStatus == statusClientGone {
		p.Title = "Client Closed Request"
	}
	if httpStatus == http.StatusUnauthorized {
		p.GetHeaders().Set("WWW-Authenticate", conventionsOf(ctx).challenge())
	}
	p.Code = defaultCode(httpStatus)
	if id := trace.SpanContextFromContext(ctx).TraceID(); id.IsValid() {
		p.TraceID = id.String()
	}
	return p
}

// withHint sets the hint and returns p.
func (p *Problem) withHint(hint string) *Problem {
	p.Hint = hint
	return p
}

// defaultCode is the code of a failure that only HTTP knows, such as 415: the closed set's name where it has one, the
// status in snake_case where not.
func defaultCode(httpStatus int) string {
	if c := status.FromHTTP(httpStatus); c.HTTP() == httpStatus {
		return c.String()
	}
	return strings.ReplaceAll(strings.ToLower(http.StatusText(httpStatus)), " ", "_")
}

// humaProblem is how huma reports what it finds wrong with a request.
func humaProblem(ctx context.Context, httpStatus int, detail string, errs []error) *Problem {
	p := problemWithErrors(ctx, httpStatus, detail, errs)
	p.fromHuma = true
	switch httpStatus {
	case http.StatusBadRequest:
		if len(errs) > 0 { // none means that there is no body, which the detail says
			p.Detail = "the request body could not be read"
		}
	case http.StatusUnsupportedMediaType:
		p.Detail = "this route does not accept the request's content type"
		p.Hint = "send JSON with Content-Type: application/json (curl: -H 'Content-Type: application/json')"
	}
	return p
}

// problemWithErrors returns a problem that lists the errors. For a failure of the server, it lists only those that are made for clients.
func problemWithErrors(ctx context.Context, httpStatus int, detail string, errs []error) *Problem {
	p := newProblem(ctx, httpStatus, detail)
	for _, err := range errs {
		if d, ok := err.(huma.ErrorDetailer); ok {
			p.Errors = append(p.Errors, newFieldError(d))
		} else if httpStatus >= http.StatusInternalServerError {
			p.hiddenCauses = errors.Join(p.hiddenCauses, err)
		} else if err != nil {
			p.Errors = append(p.Errors, FieldError{Message: err.Error()})
		}
	}
	return p
}

// configureHuma makes huma speak Problem. Its switches are variables of its package, so this is done once for the process
// and always to the same effect.
var configureHuma = sync.OnceFunc(func() {
	huma.NewError = func(s int, detail string, errs ...error) huma.StatusError {
		p := problemWithErrors(context.Background(), s, detail, errs)
		p.GetHeaders() // made now, since requests may share the error
		return p
	}
	huma.NewErrorWithContext = func(c huma.Context, s int, detail string, errs ...error) huma.StatusError {
		return humaProblem(c.Context(), s, detail, errs)
	}
	// A second "Password" would pass unchecked by the schema of "password" and be decoded into its field.
	huma.ValidateStrictCasing = true
	// A list that is absent is an empty one; null is refused on the way in and never sent.
	huma.DefaultArrayNullable = false
	// What the parsers of the standard library say repeats the value.
	huma.ErrorFormatter = func(format string, args ...any) string {
		for _, arg := range args {
			if _, ok := arg.(error); ok {
				return strings.TrimSuffix(format, ": %v")
			}
		}
		return fmt.Sprintf(format, args...)
	}
})

// asHTTPError returns the error in a chain that names its own HTTP status, such as huma.Error404NotFound. It returns nil if there is none.
func asHTTPError(err error) huma.StatusError {
	httpErr, ok := asOutsideStatus[huma.StatusError](err)
	if !ok || httpErr.GetStatus() < http.StatusMultipleChoices || httpErr.GetStatus() > 599 {
		return nil
	}
	return httpErr
}

// asOutsideStatus is errors.AsType, but does not look into a status.Error: what that wraps is a cause, which clients do not see.
func asOutsideStatus[E error](err error) (E, bool) {
	found, ok := errors.AsType[E](err)
	if !ok {
		return found, false
	}
	first, _ := errors.AsType[*status.Error](err)
	inside, _ := errors.AsType[*status.Error](found)
	return found, first == inside
}

// problemFromHTTPError makes a new problem, since the error may be a variable that requests share.
func problemFromHTTPError(ctx context.Context, httpErr huma.StatusError) *Problem {
	p := newProblem(ctx, httpErr.GetStatus(), httpErr.Error())
	if p.Status == http.StatusUnauthorized || p.Status == http.StatusForbidden {
		p.denialReason = "the route refused the caller" // its message could be about persons
	}
	if detailed, ok := httpErr.(huma.ErrorDetailer); ok {
		p.Errors = []FieldError{newFieldError(detailed)}
	}
	if original, ok := httpErr.(*Problem); ok {
		p.Details, p.hiddenCauses = maps.Clone(original.Details), original.hiddenCauses
	}
	// Huma would send the error's JSON. Members that a problem has are taken over, and the others become extension members (RFC 9457).
	raw, err := json.Marshal(httpErr)
	if err != nil || json.Unmarshal(raw, &p.extensions) != nil {
		return p
	}
	var code string
	var fields []FieldError
	if json.Unmarshal(p.extensions["code"], &code) == nil && code != "" {
		p.Code = code
	}
	_ = json.Unmarshal(p.extensions["hint"], &p.Hint) // there may be none
	if json.Unmarshal(p.extensions["errors"], &fields) == nil && !slices.Contains(fields, FieldError{}) {
		p.Errors = append(p.Errors, fields...)
	}
	for _, name := range []string{"type", "title", "status", "detail", "code", "hint", "trace_id", "errors"} {
		delete(p.extensions, name)
	}
	for name, value := range p.extensions {
		text := string(value)
		_ = json.Unmarshal(value, &text) // what is not a string stays JSON
		if p.Details == nil {
			p.Details = make(map[string]string)
		}
		p.Details[name] = text
	}
	return p
}
