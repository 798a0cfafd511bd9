// Package status defines the errors that modules return to each other and to HTTP clients. It is for module authors.
//
// Create an [Error] with [New] and one of the fixed [Code] values, each of which maps to an HTTP status ([Code.HTTP]) and a gRPC code
// ([Code.GRPC]). [Error.WithField] names a wrong field, [Error.With] adds a detail such as [DetailHint] or [DetailRetryAfter], and
// [Error.WithCause] keeps a cause for the log. Inspect an error with [CodeOf], [From], [Error.Fields] or errors.Is.
//
// Inside a module, wrap errors as usual. When an error without a code leaves the module, the caller gets the code Internal and none of
// the error's text.
package status
