package proxy

import (
	"errors"
	"fmt"
	"net/textproto"
	"strings"

	"holon/configs"
	"holon/modules/gateway/internal/proxy/internal/http1"
)

// causeOf says what was wrong with a service's response, to follow "service NAME". It quotes nothing: an error may have the service's
// address in it, or its bytes. net/http has no types for most of these errors, so their texts decide.
func (ew *errorWriter) causeOf(err error) string {
	text := err.Error()
	has := func(part string) bool { return strings.Contains(text, part) }
	_, badHeader := errors.AsType[textproto.ProtocolError](err)
	switch {
	case errors.Is(err, http1.ErrHeaderTooLarge), has("response headers exceeded"), has("header list larger"):
		limit := configs.Bytes(maxAnswerHeader)
		if ew.route.ToHandler {
			limit = maxNodeHeader
		}
		return fmt.Sprintf("sent response headers of over %s", limit)
	case has("too many transfer encodings"):
		return "sent Transfer-Encoding twice"
	case has("unsupported transfer encoding"):
		return "sent a Transfer-Encoding other than chunked"
	case has("bad Content-Length"), has("multiple Content-Length"), has("empty Content-Length"):
		return "sent an invalid Content-Length, or two that differ"
	case has(`malformed HTTP response "\x00\x00`), has(`malformed HTTP version "\x00\x00`):
		return "speaks only HTTP/2, as gRPC services do (set grpc: true for the route)"
	case has("readLoopPeekFailLocked: %!w(<nil>)"):
		return "sent bytes before it got the request, so it speaks no HTTP or only HTTP/2 (for gRPC, set grpc: true for the route)"
	case has(`malformed HTTP response "\x15\x03`):
		return "expects TLS (write its address with https)"
	case has("malformed HTTP"), errors.Is(err, errNoStatus):
		return "sent a response that is not HTTP"
	case badHeader, has("bad trailer key"):
		return "sent a malformed response header"
	case has("remote error: tls: "):
		return "refused the TLS connection, as services do that require a client certificate"
	case has("invalid header field value"):
		return "cannot be told who the client is, because the token has a line break or another control character in a claim"
	}
	return "closed the connection before it answered"
}
