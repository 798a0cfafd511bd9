package web

import (
	"io"
	"net/http"

	"holon/transport/runtime/http/httpapi"
)

// Problem is an error as HTTP clients get it: an RFC 9457 document with the fields Type, Title, Status, Detail, Code, Hint, TraceID and
// Errors, and for the second step of a sign-in SignInToken and Factors. Its field Details has the details of the status.Error, which are
// not sent. GetHeaders returns the headers of the response.
type Problem = httpapi.Problem

// FieldError describes one invalid field or parameter of a request, by its Location and a Message. Its method Field returns the field's
// name, and Rule the keyword of JSON Schema that the field violates.
type FieldError = httpapi.FieldError

// ErrNoToken is the cause of a 401 for a request without a token. A custom error format (see ErrorsAs) can test errors.Is(p,
// ErrNoToken), to distinguish this case from a token that is malformed, invalid or expired.
var ErrNoToken = httpapi.ErrNoToken

// WriteProblem sends any error as an HTTP error response. It is for an http.Handler or a middleware; a handler that was passed to Add
// returns its error instead. The client does not get the cause of an internal error, so WriteProblem logs it. A failure to read the
// request's body is the client's error, and no internal one.
func WriteProblem(w http.ResponseWriter, r *http.Request, err error) { httpapi.WriteProblem(w, r, err) }

// ErrorFormat defines the body of an API's error responses. The zero value sends a Problem as application/problem+json. ErrorsAs makes
// other formats.
type ErrorFormat = httpapi.ErrorFormat

// ErrorsAs returns a custom format for error responses. The function body converts each Problem to a T, which is sent as JSON. The
// schema of T goes into the OpenAPI document. The media type is application/json, unless T has the method ContentType(string) string.
//
// body may change p.Status and p.GetHeaders(). It is called concurrently, also under overload, so it should be cheap. For input that
// is not valid HTTP, r is an empty GET request.
//
// body gets every error of the gateway: those of routes, validation, authentication, routing, limits, overload and panics. errors.Is and
// errors.As on p test the original error. body also gets the errors that a handler module sends with [WriteProblem], but without
// p.Details and the original error. Other responses of handler modules and services pass unchanged.
//
// If body panics, the client gets the problem document, and the log has the cause. The OpenAPI document lists a route's errors by
// [Route.Codes], and does not follow changes of p.Status.
func ErrorsAs[T any](body func(r *http.Request, p *Problem) T) ErrorFormat {
	return httpapi.ErrorsAs(body)
}

// ErrorPage writes the HTML of an error for a browser, which is a client that accepts text/html. The response has the status p.Status.
// The problem's texts may repeat parts of the request, so escape them, as html/template does.
//
// The function is called concurrently, also under overload and while modules are unavailable, so it should only fill in a template. If
// it fails, the browser gets the error as JSON.
type ErrorPage func(w io.Writer, r *http.Request, p *Problem) error
