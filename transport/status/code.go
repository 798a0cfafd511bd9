package status

import "google.golang.org/grpc/codes"

// Code is the class of an error, and determines its HTTP status and its gRPC code. Modules cannot add codes; use [Error.Reason] for finer
// distinctions.
//
// The numbers are sent between nodes, so a number is never reused, and a new code is added at the end.
type Code uint8

// These are all error codes. The comment on each code states what a caller may conclude from it.
const (
	// Internal means that the server is at fault. The cause appears only in the log of the node where the error happened.
	Internal Code = 1
	// Malformed means that the request could not be parsed.
	Malformed Code = 2
	// Invalid means that the request was parsed but breaks a rule. The message names the rule.
	Invalid Code = 3
	// Unauthenticated means that the request has no valid credentials.
	Unauthenticated Code = 4
	// PermissionDenied means that the caller is authenticated but lacks the permission.
	PermissionDenied Code = 5
	// NotFound means that the resource does not exist, or is hidden from the caller.
	NotFound Code = 6
	// Conflict means that the current state of the resource does not allow the change.
	Conflict Code = 7
	// PreconditionFailed means that a condition in the request, such as If-Match, is not met.
	PreconditionFailed Code = 8
	// TooLarge means that the request exceeds a size limit. The message names the limit.
	TooLarge Code = 9
	// Exhausted means that the caller has reached a rate limit or quota. It may try again later.
	Exhausted Code = 10
	// Unavailable means that the work was not started, because no instance could accept it. It is safe to retry.
	Unavailable Code = 11
	// DeadlineExceeded means that the time ran out. The work may or may not have been done.
	DeadlineExceeded Code = 12
	// Canceled means that the caller stopped waiting. The work may or may not have been done.
	Canceled Code = 13
	// StorageFull means that a write was not done because the disk is full.
	StorageFull Code = 14
	// Unimplemented means that the running version of the module does not have the method.
	Unimplemented Code = 15
)

// codeInfo holds the name, the HTTP status and the gRPC code of a code.
type codeInfo struct {
	name       string
	httpStatus int
	grpc       codes.Code
}

// codeTable is the only mapping from codes to HTTP statuses and gRPC codes. 499 is the customary status for a client that has
// disconnected.
var codeTable = [...]codeInfo{
	Internal:           {"internal", 500, codes.Internal},
	Malformed:          {"malformed", 400, codes.InvalidArgument},
	Invalid:            {"invalid", 422, codes.InvalidArgument},
	Unauthenticated:    {"unauthenticated", 401, codes.Unauthenticated},
	PermissionDenied:   {"permission_denied", 403, codes.PermissionDenied},
	NotFound:           {"not_found", 404, codes.NotFound},
	Conflict:           {"conflict", 409, codes.Aborted},
	PreconditionFailed: {"precondition_failed", 412, codes.FailedPrecondition},
	TooLarge:           {"too_large", 413, codes.ResourceExhausted},
	Exhausted:          {"exhausted", 429, codes.ResourceExhausted},
	Unavailable:        {"unavailable", 503, codes.Unavailable},
	DeadlineExceeded:   {"deadline_exceeded", 504, codes.DeadlineExceeded},
	Canceled:           {"canceled", 499, codes.Canceled},
	StorageFull:        {"storage_full", 507, codes.ResourceExhausted},
	Unimplemented:      {"unimplemented", 501, codes.Unimplemented},
}

// Codes returns every code in ascending order.
func Codes() []Code {
	out := make([]Code, 0, len(codeTable)-1)
	for c := Internal; int(c) < len(codeTable); c++ {
		out = append(out, c)
	}
	return out
}

// Known reports whether c is one of the defined codes.
func (c Code) Known() bool { return c >= Internal && int(c) < len(codeTable) }

// String returns the code's name in snake_case. For an unknown code it returns "internal".
func (c Code) String() string { return c.info().name }

// HTTP returns the code's HTTP status. For an unknown code it returns 500.
func (c Code) HTTP() int { return c.info().httpStatus }

// GRPC returns the code's equivalent in gRPC and Connect. For an unknown code it returns Internal.
func (c Code) GRPC() codes.Code { return c.info().grpc }

func (c Code) info() codeInfo {
	if !c.Known() {
		return codeTable[Internal]
	}
	return codeTable[c]
}

// FromHTTP returns the code for an HTTP status. If no code has that status, it returns Malformed for a 4xx status, and Internal for
// any other.
func FromHTTP(httpStatus int) Code {
	for _, c := range Codes() {
		if codeTable[c].httpStatus == httpStatus {
			return c
		}
	}
	if httpStatus >= 400 && httpStatus < 500 {
		return Malformed
	}
	return Internal
}
