package httpapi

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

	"holon/transport/runtime/http/binding"
	"holon/transport/status"
)

// Problem is an error as HTTP clients get it: an RFC 9457 document with a code for programs, a hint for people, and the trace ID under
// which the logs have the details.
type Problem struct {
	Type    string       `json:"type" doc:"Always about:blank. Use code to tell errors apart." example:"about:blank"`
	Title   string       `json:"title" doc:"The HTTP status in words."`
	Status  int          `json:"status" doc:"The HTTP status."`
	Detail  string       `json:"detail" doc:"What went wrong, in a sentence."`
	Code    string       `json:"code" doc:"The error's stable snake_case name, for use in client code." example:"not_found"`
	Hint    string       `json:"hint,omitempty" doc:"What to do next."`
	TraceID string       `json:"trace_id,omitempty" doc:"Identifies the request in the server's logs."`
	Errors  []FieldError `json:"errors,omitempty" doc:"The invalid fields, if the request failed validation."`

	// SignInToken and Factors are set if a sign-in needs a second step.
	SignInToken string `json:"sign_in_token,omitempty" doc:"If a sign-in needs a second factor: the token for that step."`
	Factors     string `json:"factors,omitempty" doc:"With sign_in_token: the kinds of the account's factors, separated by spaces."`

	// Details holds the details of the status.Error, or the JSON members of an error that has a GetStatus method. They are not sent,
	// but a custom error format (see ErrorsAs) can use them.
	Details map[string]string `json:"-"`

	header http.Header
	// extensions holds the additional JSON members of an error type that a route defines itself. They are sent in the same JSON object
	// as the standard members.
	extensions map[string]json.RawMessage
	cause      error
	// hiddenCauses holds the internal errors that a handler has passed to a function such as huma.Error500InternalServerError. They
	// are logged, but never sent to the client.
	hiddenCauses error
	// denialReason explains to the operator why a token was refused.
	denialReason string
}

// Error returns the explanation for the client, p.Detail.
func (p *Problem) Error() string { return p.Detail }

// GetStatus returns the HTTP status, for huma.
func (p *Problem) GetStatus() int { return p.Status }

// Unwrap returns the error that the problem was made from, for errors.Is and errors.As. It may be nil.
func (p *Problem) Unwrap() error { return p.cause }

// causeToLog returns the cause of an internal error, or nil if there is nothing to log. A cause is not logged twice: errors from calls
// to modules arrive with their cause already logged and removed.
func (p *Problem) causeToLog() error {
	switch e, isStatus := errors.AsType[*status.Error](p.cause); {
	case p.hiddenCauses != nil:
		return fmt.Errorf("%w: %w", p.cause, p.hiddenCauses)
	case p.Status == http.StatusInternalServerError && (!isStatus || e.Unwrap() != nil):
		return p.cause
	default:
		return nil
	}
}

const (
	problemMediaType = "application/problem+json"
	blankProblemType = "about:blank"
)

// ContentType makes huma send the error with the media type application/problem+json.
func (p *Problem) ContentType(string) string { return problemMediaType }

// GetHeaders returns the headers that are sent with the problem. The caller may add to them.
func (p *Problem) GetHeaders() http.Header {
	if p.header == nil {
		p.header = make(http.Header, 2)
	}
	return p.header
}

// ProblemOf converts any error to an RFC 9457 error response. A status.Error keeps its status and message, and so does an error with
// the method GetStatus() int, such as huma's. Any other error becomes a 500 with the text "internal error".
func ProblemOf(ctx context.Context, err error) *Problem {
	var p *Problem
	if httpErr := asHTTPError(err); httpErr != nil {
		p = problemFromHTTPError(ctx, httpErr)
		p.cause = err
	} else {
		p = problemFromStatus(ctx, status.From(err))
	}
	if headersErr, ok := asUnlessWrappedByStatus[huma.HeadersError](err); ok {
		for name, values := range errorHeader(headersErr) {
			if name = http.CanonicalHeaderKey(name); name != "Www-Authenticate" || !slices.Equal(values, []string{defaultAuthAndErrorSettings.authChallenge()}) {
				// The default challenge is left out. huma.Error401Unauthorized adds it without a context, so it may name the wrong
				// scheme for this API.
				p.GetHeaders()[name] = slices.Clone(values)
			}
		}
	}
	if (p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests) && p.header.Get("Retry-After") == "" {
		p.GetHeaders().Set("Retry-After", "1")
	}
	return p
}

// errorHeader returns the response headers of an error. It avoids Problem.GetHeaders, which may modify an error that concurrent
// requests share.
func errorHeader(err huma.HeadersError) http.Header {
	if p, ok := err.(*Problem); ok {
		return p.header
	}
	return err.GetHeaders()
}

func problemFromStatus(ctx context.Context, e *status.Error) *Problem {
	p := newProblem(ctx, e.Code.HTTP(), e.Message)
	p.Code, p.Hint, p.Errors, p.Details, p.cause = e.Name(), e.Details[status.DetailHint], fieldErrors(e), maps.Clone(e.Details), e
	p.SignInToken, p.Factors = e.Details[status.DetailSignInToken], e.Details[status.DetailFactors]
	if p.SignInToken != "" {
		p.GetHeaders().Set("Cache-Control", "no-store")
	}
	if after := e.Details[status.DetailRetryAfter]; after != "" {
		p.GetHeaders().Set("Retry-After", after)
	}
	if fault := e.Details[status.DetailTokenFault]; fault != "" {
		p.GetHeaders().Set("WWW-Authenticate", authAndErrorSettingsOf(ctx).authChallengeWith(challengeParams(fault, e)))
		p.denialReason = e.Message
		if why := e.Unwrap(); why != nil {
			p.denialReason += ": " + why.Error()
		}
	}
	return p
}

// statusClientGone is the customary status for a request whose client has disconnected.
const statusClientGone = 499

// newProblem returns an error response with the given HTTP status and the context's trace ID. The status determines the title, the
// error code and the WWW-Authenticate header.
func newProblem(ctx context.Context, httpStatus int, detail string) *Problem {
	p := &Problem{Type: blankProblemType, Title: http.StatusText(httpStatus), Status: httpStatus, Detail: detail}
	if httpStatus == statusClientGone {
		p.Title = "Client Closed Request"
	}
	if httpStatus == http.StatusUnauthorized {
		p.GetHeaders().Set("WWW-Authenticate", authAndErrorSettingsOf(ctx).authChallenge())
	}
	p.Code = defaultErrorCode(httpStatus)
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

// defaultErrorCode returns the error code for an HTTP status. That is the name of the matching status.Code, or else the status text in
// snake_case, as for 415.
func defaultErrorCode(httpStatus int) string {
	if c := status.FromHTTP(httpStatus); c.HTTP() == httpStatus {
		return c.String()
	}
	return strings.ReplaceAll(strings.ToLower(http.StatusText(httpStatus)), " ", "_")
}

// refusalProblem builds the error response for a request whose input is not valid.
func refusalProblem(ctx context.Context, refusal *binding.Refusal) *Problem {
	p := problemWithErrors(ctx, refusal.Status, refusal.Detail, refusal.Errors)
	if p.Status == http.StatusUnsupportedMediaType {
		p.Hint = "send JSON with Content-Type: application/json (curl: -H 'Content-Type: application/json')"
	}
	for _, err := range refusal.Errors {
		if own, ok := errors.AsType[huma.HeadersError](err); ok { // from a method Resolve
			maps.Copy(p.GetHeaders(), errorHeader(own))
		}
	}
	return p
}

// problemWithErrors returns an error response that lists errs. With a status of 500 or more, the client sees only errors of the type
// huma.ErrorDetailer, and the other errors are kept for the log.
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

// configureHuma makes huma use Problem for its errors. Huma's options are package variables, so they are set once for the process
// and are the same for all APIs.
var configureHuma = sync.OnceFunc(func() {
	huma.NewError = func(s int, detail string, errs ...error) huma.StatusError {
		p := problemWithErrors(context.Background(), s, detail, errs)
		p.GetHeaders() // creates the map now, since requests may share the error
		return p
	}
	huma.NewErrorWithContext = func(c huma.Context, s int, detail string, errs ...error) huma.StatusError {
		return problemWithErrors(c.Context(), s, detail, errs)
	}
	// An absent list is an empty list. Null is refused in requests, and jsonbody.EncodeReply never sends it.
	huma.DefaultArrayNullable = false
})

// asHTTPError returns the error in err's chain that has its own HTTP status of 300 to 599, such as huma.Error404NotFound. It returns
// nil if there is none.
func asHTTPError(err error) huma.StatusError {
	httpErr, ok := asUnlessWrappedByStatus[huma.StatusError](err)
	if !ok || httpErr.GetStatus() < http.StatusMultipleChoices || httpErr.GetStatus() > 599 {
		return nil
	}
	return httpErr
}

// asUnlessWrappedByStatus is like errors.AsType, but ignores errors that a status.Error wraps. Such an error is an internal cause,
// which clients must not see.
func asUnlessWrappedByStatus[E error](err error) (E, bool) {
	found, ok := errors.AsType[E](err)
	if !ok {
		return found, false
	}
	first, _ := errors.AsType[*status.Error](err)
	inside, _ := errors.AsType[*status.Error](found)
	return found, first == inside
}

// problemFromHTTPError builds the response for an error that has its own HTTP status. It always returns a new Problem, because
// concurrent requests may share the error.
func problemFromHTTPError(ctx context.Context, httpErr huma.StatusError) *Problem {
	p := newProblem(ctx, httpErr.GetStatus(), httpErr.Error())
	if p.Status == http.StatusUnauthorized || p.Status == http.StatusForbidden {
		p.denialReason = "the route refused the caller" // the error's message may contain personal data
	}
	if detailed, ok := httpErr.(huma.ErrorDetailer); ok {
		p.Errors = []FieldError{newFieldError(detailed)}
	}
	if original, ok := httpErr.(*Problem); ok {
		p.Details, p.hiddenCauses = maps.Clone(original.Details), original.hiddenCauses
	}
	// Encode the error as JSON, as huma would. Its members code, hint and errors fill the fields of the response. Unknown members are
	// kept as extension members (RFC 9457).
	raw, err := json.Marshal(httpErr)
	if err != nil || json.Unmarshal(raw, &p.extensions) != nil {
		return p
	}
	var code string
	var fields []FieldError
	if json.Unmarshal(p.extensions["code"], &code) == nil && code != "" {
		p.Code = code
	}
	_ = json.Unmarshal(p.extensions["hint"], &p.Hint) // the hint is optional
	if json.Unmarshal(p.extensions["errors"], &fields) == nil && !slices.Contains(fields, FieldError{}) {
		p.Errors = append(p.Errors, fields...)
	}
	for _, name := range []string{"type", "title", "status", "detail", "code", "hint", "trace_id", "errors"} {
		delete(p.extensions, name)
	}
	for name, value := range p.extensions {
		text := string(value)
		_ = json.Unmarshal(value, &text) // a value that is not a string stays JSON text
		if p.Details == nil {
			p.Details = make(map[string]string)
		}
		p.Details[name] = text
	}
	return p
}
