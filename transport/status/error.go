package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
)

// Error is an error that passes from one module to another. A caller sees only its exported fields, in one process as between nodes.
type Error struct {
	// Code is the class of the failure.
	Code Code `json:"code"`
	// Reason is the stable snake_case name a program may switch on, for example "email_taken". Empty means the
	// name of the code.
	Reason string `json:"reason,omitempty"`
	// Message is one sentence for a person.
	Message string `json:"message"`
	// Details are further facts by name. The Detail constants name those that the gateway understands.
	Details map[string]string `json:"details,omitempty"`

	cause error
}

// The details that the gateway turns into headers or members of a response.
const (
	// DetailHint says what to do next, in a sentence.
	DetailHint = "hint"
	// DetailRetryAfter is the number of whole seconds to wait before a retry.
	DetailRetryAfter = "retry_after"
	// DetailTokenFault is the RFC 6750 error code for the caller's bearer token: invalid_request, invalid_token or insufficient_scope.
	DetailTokenFault = "token_fault"
	// DetailScope lists the scopes that a token needs, separated by spaces.
	DetailScope = "scope"
)

// errTypedNil is what an error that holds a nil *Error becomes: whoever returned it took it for no error.
var errTypedNil = errors.New("a nil *status.Error was returned as an error")

// New returns an error of the given code. The reason may be empty; the message is formatted.
func New(code Code, reason, format string, args ...any) *Error {
	return &Error{Code: code, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// Wrap returns an Internal error that keeps cause for the log of this node and hides it from callers.
func Wrap(cause error) *Error {
	return &Error{Code: Internal, Message: "internal error", cause: cause}
}

// With returns a copy of e with one more detail.
func (e *Error) With(detail, value string) *Error {
	c := *e
	c.Details = make(map[string]string, len(e.Details)+1)
	maps.Copy(c.Details, e.Details)
	c.Details[detail] = value
	return &c
}

// fieldDetailPrefix begins the details that WithField adds.
const fieldDetailPrefix = "field:"

// WithField returns a copy of e that also says what is wrong with one field of the request, such as WithField("email", "is taken"). It
// survives a call between nodes, and the HTTP response lists it among its errors.
func (e *Error) WithField(field, message string) *Error {
	message = strings.ReplaceAll(message, "\n", " ")
	if before, ok := e.Details[fieldDetailPrefix+field]; ok {
		message = before + "\n" + message
	}
	return e.With(fieldDetailPrefix+field, message)
}

// Fields returns the messages of WithField by field, nil if there are none.
func (e *Error) Fields() (fields map[string][]string) {
	for detail, messages := range e.Details {
		if field, ok := strings.CutPrefix(detail, fieldDetailPrefix); ok {
			if fields == nil {
				fields = make(map[string][]string)
			}
			fields[field] = strings.Split(messages, "\n")
		}
	}
	return fields
}

// WithCause returns a copy of e that keeps cause for the log of this node. Callers do not get the cause.
func (e *Error) WithCause(cause error) *Error {
	c := *e
	c.cause = cause
	return &c
}

// Name is Reason, or the name of the code where there is none.
func (e *Error) Name() string { return cmp.Or(e.Reason, e.Code.String()) }

// Error names the failure and, on the node where it happened, its cause.
func (e *Error) Error() string {
	if e == nil {
		return errTypedNil.Error()
	}
	if e.cause != nil {
		return fmt.Sprintf("%s: %s: %v", e.Name(), e.Message, e.cause)
	}
	return e.Name() + ": " + e.Message
}

// Unwrap returns the cause, nil on the caller's side of a call.
func (e *Error) Unwrap() error { return e.cause }

// Is makes errors.Is(err, target) true if target is an *Error with the same code and, if target has a reason, the same reason. It also
// works for errors from other nodes.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code && (t.Reason == "" || t.Reason == e.Reason)
}

// From converts any error. It returns an *Error in the chain as it is, gives the two context errors their codes, and makes any other
// Internal, with the error as its cause. It returns nil for nil.
func From(err error) *Error {
	if err == nil {
		return nil
	}
	e, found := errors.AsType[*Error](err)
	switch {
	case found && e != nil:
		return e
	case found:
		return Wrap(errTypedNil)
	case errors.Is(err, context.DeadlineExceeded):
		return New(DeadlineExceeded, "", "the deadline passed before the work was done").WithCause(err)
	case errors.Is(err, context.Canceled):
		return New(Canceled, "", "the caller went away").WithCause(err)
	default:
		return Wrap(err)
	}
}

// WithoutCause is From without the cause: exactly what crosses from one module to another. A code outside the set, which
// only a faulty peer can send, becomes Internal.
func WithoutCause(err error) *Error {
	e := From(err)
	if e == nil {
		return nil
	}
	c := *e
	c.cause, c.Details = nil, maps.Clone(e.Details)
	if !c.Code.Known() {
		c.Code = Internal
	}
	return &c
}

// CodeOf returns the code of err as [From] finds it: Internal for an error without a code, and 0 for nil.
func CodeOf(err error) Code {
	if err == nil {
		return 0
	}
	return From(err).Code
}
