package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
)

// Error is an error that passes from one module to another, or to an HTTP client. The caller receives only the exported fields,
// whether it runs in the same process or on another node.
type Error struct {
	// Code is the class of the failure.
	Code Code `json:"code"`
	// Reason is a stable name in snake_case that a program can test for, such as "email_taken". If it is empty, the name of the code
	// is used.
	Reason string `json:"reason,omitempty"`
	// Message describes the failure to a person, in one sentence.
	Message string `json:"message"`
	// Details holds additional information by key. The Detail constants are the keys that the gateway understands.
	Details map[string]string `json:"details,omitempty"`

	cause error
}

// These are keys of Error.Details. The gateway turns their values into headers or fields of the HTTP response.
const (
	// DetailHint is the key in Error.Details for one sentence of advice on what to do next.
	DetailHint = "hint"
	// DetailRetryAfter is the key in Error.Details for the number of whole seconds to wait before a retry.
	DetailRetryAfter = "retry_after"
	// DetailTokenFault is the RFC 6750 error code for the caller's bearer token: invalid_request, invalid_token or insufficient_scope.
	DetailTokenFault = "token_fault"
	// DetailScope is the key in Error.Details for the scopes that a token needs, separated by spaces.
	DetailScope = "scope"
	// DetailSignInToken and DetailFactors are the keys for what a client needs to go on with a sign-in: a token, and the kinds of the
	// account's second factors, separated by spaces. Both are sent to HTTP clients.
	DetailSignInToken = "sign_in_token"
	DetailFactors     = "factors"
)

// errTypedNil describes a non-nil error that holds a nil *Error. The function that returned it probably meant to return no error.
var errTypedNil = errors.New("a nil *status.Error was returned as an error")

// New returns an error with the given code and reason, and a message that is formatted as by fmt.Sprintf. The reason may be empty.
func New(code Code, reason, format string, args ...any) *Error {
	return &Error{Code: code, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// Wrap returns an Internal error with the given cause. The cause appears in this node's log, and is hidden from callers.
func Wrap(cause error) *Error {
	return &Error{Code: Internal, Message: "internal error", cause: cause}
}

// With returns a copy of e in which the given detail is set to value.
func (e *Error) With(detail, value string) *Error {
	c := *e
	c.Details = make(map[string]string, len(e.Details)+1)
	maps.Copy(c.Details, e.Details)
	c.Details[detail] = value
	return &c
}

// fieldDetailPrefix begins the keys of the details that WithField adds.
const fieldDetailPrefix = "field:"

// WithField returns a copy of e that also reports a problem with one field of the request, as in WithField("email", "is taken"). A
// field can have several messages. They are preserved in calls between nodes, and an HTTP response lists them among its errors.
func (e *Error) WithField(field, message string) *Error {
	message = strings.ReplaceAll(message, "\n", " ")
	if before, ok := e.Details[fieldDetailPrefix+field]; ok {
		message = before + "\n" + message
	}
	return e.With(fieldDetailPrefix+field, message)
}

// Fields returns the messages that WithField has added, by field. It returns nil if there are none.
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

// WithCause returns a copy of e with the given cause. The cause appears in this node's log, and is hidden from callers.
func (e *Error) WithCause(cause error) *Error {
	c := *e
	c.cause = cause
	return &c
}

// Name returns Reason, or the name of the code if Reason is empty.
func (e *Error) Name() string { return cmp.Or(e.Reason, e.Code.String()) }

// Error returns the error's name and message. On the node where the error happened, it includes the cause.
func (e *Error) Error() string {
	if e == nil {
		return errTypedNil.Error()
	}
	if e.cause != nil && e.cause.Error() != "" {
		return fmt.Sprintf("%s: %s: %v", e.Name(), e.Message, e.cause)
	}
	return e.Name() + ": " + e.Message
}

// Unwrap returns the cause. It is nil for an error that was received from another module.
func (e *Error) Unwrap() error { return e.cause }

// Is makes errors.Is(err, target) true if target is an *Error with the same code. If target has a reason, the reasons must be equal
// too. This also works for errors from other nodes. The codes DeadlineExceeded and Canceled also match the errors of package context,
// except for "outcome_unknown", which follows a lost connection.
func (e *Error) Is(target error) bool {
	if target == context.DeadlineExceeded || target == context.Canceled {
		return e.Code == CodeOf(target) && e.Reason != "outcome_unknown"
	}
	t, ok := target.(*Error)
	return ok && t.Code == e.Code && (t.Reason == "" || t.Reason == e.Reason)
}

// From converts any error to an *Error, and returns nil for nil. If err wraps an *Error, From returns the wrapped error unchanged.
// context.DeadlineExceeded and context.Canceled get the codes of the same names. Any other error becomes Internal, with err as its
// cause.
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

// WithoutCause returns the error as a calling module receives it: a copy without the underlying cause, or nil for nil. An unknown code,
// which only a faulty peer can send, becomes Internal.
func (e *Error) WithoutCause() *Error {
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

// CodeOf returns the code of err, as [From] determines it. That is Internal for an error without a code, and 0 for nil.
func CodeOf(err error) Code {
	if err == nil {
		return 0
	}
	return From(err).Code
}
