package grpcwire

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"regexp"
	"strconv"

	"connectrpc.com/connect"
	"google.golang.org/grpc/codes"
)

// StatusHeader is the header or trailer that holds a call's code.
const StatusHeader = "Grpc-Status"

// httpStatuses has the HTTP status that google.rpc.Code gives for each code. Connect sends the same ones.
var httpStatuses = [...]int{
	codes.OK: 200, codes.Canceled: 499, codes.Unknown: 500, codes.InvalidArgument: 400, codes.DeadlineExceeded: 504, codes.NotFound: 404,
	codes.AlreadyExists: 409, codes.PermissionDenied: 403, codes.ResourceExhausted: 429, codes.FailedPrecondition: 400, codes.Aborted: 409,
	codes.OutOfRange: 400, codes.Unimplemented: 501, codes.Internal: 500, codes.Unavailable: 503, codes.DataLoss: 500, codes.Unauthenticated: 401,
}

// Known returns code, or Unknown if gRPC does not define it.
func Known(code codes.Code) codes.Code {
	if code > codes.Unauthenticated {
		return codes.Unknown
	}
	return code
}

// HTTPStatus returns the HTTP status that corresponds to a code.
func HTTPStatus(code codes.Code) int { return httpStatuses[Known(code)] }

// ParseStatus returns the code in the values of a StatusHeader. Like gRPC clients, it treats an invalid value as Unknown.
func ParseStatus(values []string) (code codes.Code, found bool) {
	if len(values) == 0 {
		return codes.Unknown, false
	}
	n, err := strconv.ParseUint(values[0], 10, 32)
	if err != nil {
		return codes.Unknown, true
	}
	return Known(codes.Code(n)), true
}

// endFlags has the bit in a message's first byte that marks the last message.
var endFlags = map[Protocol]byte{GRPCWeb: 0x80, ConnectStream: 0x02}

var grpcWebStatus = regexp.MustCompile(`(?im)^grpc-status: *(\d+)`)

// maxEndSize limits how many bytes of a compressed last message ParseEnd reads.
const maxEndSize = 64 << 10

// ParseEnd returns the code in a whole message, if that is the last of its call. A code that cannot be read counts as OK, because it
// only serves the metrics.
func (p Protocol) ParseEnd(message []byte) (code codes.Code, isEnd bool) {
	if message[0]&endFlags[p] == 0 {
		return codes.OK, false
	}
	text := message[prefixSize:]
	if compressed, err := gzip.NewReader(bytes.NewReader(text)); err == nil {
		text, _ = io.ReadAll(io.LimitReader(compressed, maxEndSize))
	}
	if p == ConnectStream {
		var end struct{ Error struct{ Code connect.Code } }
		_ = json.Unmarshal(text, &end)
		return Known(codes.Code(end.Error.Code)), true
	}
	if match := grpcWebStatus.FindSubmatch(text); match != nil {
		return ParseStatus([]string{string(match[1])})
	}
	return codes.OK, true
}
