// Package callsize has the limits on the size of a call, its reply and its error. Package wire applies them between nodes, and package
// dispatch in one process under --strict.
package callsize

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holon/transport/status"
)

const (
	// MaxMessage limits the bytes of a reply, or of a call including its header. MaxHeader limits that header.
	MaxMessage = 4 << 20
	MaxHeader  = 16 << 10
	// maxError limits the bytes of an error's reason, message and details, so that the error fits in one frame.
	maxError = 32 << 10
	// detailOverhead covers the tag and the lengths of one detail.
	detailOverhead = 16
)

// CheckCall returns an error if a call is too large. size includes the header.
func CheckCall(headerSize, size int) error {
	if headerSize > MaxHeader || size > MaxMessage {
		return status.New(status.TooLarge, "message_too_large", "a call of %d bytes, at most %d may be sent, and %d of them in the header",
			size, MaxMessage, MaxHeader)
	}
	return nil
}

// CheckReply returns an error if a reply is too large.
func CheckReply(method string, size int) error {
	if size > MaxMessage {
		return status.New(status.Internal, "reply_too_large", "the reply of %s has %d bytes, at most %d may be sent", method, size, MaxMessage)
	}
	return nil
}

// ShortenError returns e if it is small enough. Otherwise it returns a copy whose message says that it is incomplete. That copy keeps
// the details with the shortest names, such as the hint.
func ShortenError(e *status.Error) *status.Error {
	size := len(e.Reason) + len(e.Message)
	for name, text := range e.Details {
		size += len(name) + len(text) + detailOverhead
	}
	if size <= maxError {
		return e
	}
	short := &status.Error{Code: e.Code, Reason: truncate(e.Reason, 1<<10), Details: make(map[string]string)}
	short.Message = fmt.Sprintf("%s (incomplete: the error has %d bytes, at most %d may be sent)", truncate(e.Message, 8<<10), size, maxError)
	free := maxError - len(short.Reason) - len(short.Message)
	shortestFirst := func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) }
	for _, name := range slices.SortedFunc(maps.Keys(e.Details), shortestFirst) {
		if needed := len(name) + len(e.Details[name]) + detailOverhead; needed <= free {
			short.Details[name] = e.Details[name]
			free -= needed
		}
	}
	return short.WithCause(e.Unwrap())
}

// truncate shortens s to at most limit bytes, without leaving a partial UTF-8 character.
func truncate(s string, limit int) string { return strings.ToValidUTF8(s[:min(len(s), limit)], "") }
