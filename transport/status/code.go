package status

// Code is the class of an error. The set is closed, and its numbers travel between nodes: a number is never reused, and a new code goes to
// the end.
type Code uint8

// The codes, with what a caller may conclude from each.
const (
	// Internal means a fault of the server. Its cause stays in the log of the node where it happened.
	Internal Code = 1
	// Malformed means the request could not be read at all.
	Malformed Code = 2
	// Invalid means the request was read and breaks a rule; the message says which.
	Invalid Code = 3
	// Unauthenticated means the request has no valid credentials.
	Unauthenticated Code = 4
	// PermissionDenied means the caller is known, and lacks the permission.
	PermissionDenied Code = 5
	// NotFound means the thing does not exist, or is hidden from the caller.
	NotFound Code = 6
	// Conflict means the present state of the thing forbids the change.
	Conflict Code = 7
	// PreconditionFailed means the caller's own condition (If-Match) does not hold.
	PreconditionFailed Code = 8
	// TooLarge means the request exceeds a named limit.
	TooLarge Code = 9
	// Exhausted means the caller used up its share; it may try again later.
	Exhausted Code = 10
	// Unavailable means the work was not begun, because no instance could take it. A retry is safe.
	Unavailable Code = 11
	// DeadlineExceeded means time ran out; the work may or may not have been done.
	DeadlineExceeded Code = 12
	// Canceled means the caller went away; the work may or may not have been done.
	Canceled Code = 13
	// StorageFull means the write was not done because the disk has no room.
	StorageFull Code = 14
	// Unimplemented means this version does not have the method.
	Unimplemented Code = 15
)

// codeInfo is one line of the table that ties a code to its name and its HTTP status.
type codeInfo struct {
	name       string
	httpStatus int
}

// codeTable is the one place where codes meet HTTP. 499 is the customary status of a client that hung up.
var codeTable = [...]codeInfo{
	Internal:           {"internal", 500},
	Malformed:          {"malformed", 400},
	Invalid:            {"invalid", 422},
	Unauthenticated:    {"unauthenticated", 401},
	PermissionDenied:   {"permission_denied", 403},
	NotFound:           {"not_found", 404},
	Conflict:           {"conflict", 409},
	PreconditionFailed: {"precondition_failed", 412},
	TooLarge:           {"too_large", 413},
	Exhausted:          {"exhausted", 429},
	Unavailable:        {"unavailable", 503},
	DeadlineExceeded:   {"deadline_exceeded", 504},
	Canceled:           {"canceled", 499},
	StorageFull:        {"storage_full", 507},
	Unimplemented:      {"unimplemented", 501},
}

// Codes returns every code in ascending order.
func Codes() []Code {
	out := make([]Code, 0, len(codeTable)-1)
	for c := Internal; int(c) < len(codeTable); c++ {
		out = append(out, c)
	}
	return out
}

// Known reports whether c is one of the closed set.
func (c Code) Known() bool { return c >= Internal && int(c) < len(codeTable) }

// String returns the code's snake_case name, "internal" for a number outside the set.
func (c Code) String() string { return c.info().name }

// HTTP returns the HTTP status of the code, 500 for a number outside the set.
func (c Code) HTTP() int { return c.info().httpStatus }

func (c Code) info() codeInfo {
	if !c.Known() {
		return codeTable[Internal]
	}
	return codeTable[c]
}

// FromHTTP returns the code of an HTTP status. A 4xx that no code stands for is Malformed and any other unknown
// status is Internal.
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
