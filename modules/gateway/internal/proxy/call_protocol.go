package proxy

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// callProtocol is a protocol whose bodies consist of messages with gRPC's prefix. Its value is its media type.
type callProtocol string

const (
	// unframed is any other body, such as that of a unary call by Connect.
	unframed  callProtocol = ""
	plainGRPC callProtocol = "application/grpc"
	// grpcWeb and connectStream send a call's status in a last message, and not in trailers.
	grpcWeb       callProtocol = "application/grpc-web"
	connectStream callProtocol = "application/connect"
)

// endFlags has the bit in a message's first byte that marks the last message.
var endFlags = map[callProtocol]byte{grpcWeb: 0x80, connectStream: 0x02}

// connectCodes has Connect's name for each gRPC code. A successful call has none.
var connectCodes = []string{"", "canceled", "unknown", "invalid_argument", "deadline_exceeded", "not_found", "already_exists", "permission_denied",
	"resource_exhausted", "failed_precondition", "aborted", "out_of_range", "unimplemented", "internal", "unavailable", "data_loss", "unauthenticated"}

var grpcWebStatus = regexp.MustCompile(`(?im)^grpc-status: *(\d+)`)

// protocolOf returns the protocol of a request or a response.
func protocolOf(h http.Header) callProtocol {
	mediaType, _, _ := strings.Cut(h.Get("Content-Type"), ";")
	mediaType, _, _ = strings.Cut(mediaType, "+")
	if p := callProtocol(mediaType); p == plainGRPC || p == grpcWeb || p == connectStream {
		return p
	}
	return unframed
}

// parseEnd returns the status in a whole message, if that is the last of its call. A status that cannot be read counts as OK, because
// it only serves the metrics.
func (p callProtocol) parseEnd(message []byte) (code codes.Code, isEnd bool) {
	if message[0]&endFlags[p] == 0 {
		return codes.OK, false
	}
	text := message[messagePrefixSize:]
	if compressed, err := gzip.NewReader(bytes.NewReader(text)); err == nil {
		text, _ = io.ReadAll(io.LimitReader(compressed, maxNodeHeaderBytes))
	}
	if match := grpcWebStatus.FindSubmatch(text); match != nil {
		number, _ := strconv.ParseUint(string(match[1]), 10, 32)
		return codes.Code(number), true
	}
	var end struct{ Error struct{ Code string } }
	_ = json.Unmarshal(text, &end)
	return codes.Code(max(slices.Index(connectCodes, end.Error.Code), 0)), true
}

// formatEnd returns the last message of a call that has failed.
func (p callProtocol) formatEnd(code codes.Code, reason string) []byte {
	text := fmt.Appendf(nil, "grpc-status: %d\r\ngrpc-message: %s\r\n", code, url.PathEscape(reason))
	if p == connectStream {
		text, _ = json.Marshal(map[string]map[string]string{"error": {"code": connectCodes[code], "message": reason}}) // strings cannot fail
	}
	return append(binary.BigEndian.AppendUint32([]byte{endFlags[p]}, uint32(len(text))), text...)
}

// findMethod returns the method that a path ends with, or nil. All modules are in one binary, so every gateway has the descriptors
// that their generated code registers.
func findMethod(urlPath string) protoreflect.MethodDescriptor {
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(path.Base(path.Dir(urlPath)) + "." + path.Base(urlPath)))
	method, _ := found.(protoreflect.MethodDescriptor)
	return method
}

// isBidirectionalConnect reports whether r calls a method by Connect that streams in both directions.
func isBidirectionalConnect(r *http.Request) bool {
	if protocolOf(r.Header) != connectStream {
		return false
	}
	method := findMethod(r.URL.Path)
	return method != nil && method.IsStreamingClient() && method.IsStreamingServer()
}
