package grpcwire

import (
	"net/http"
	"strings"
)

// Protocol is a protocol whose bodies consist of messages with gRPC's prefix. Its value is its media type.
type Protocol string

const (
	// Unframed is any other body, such as that of a unary call by Connect.
	Unframed Protocol = ""
	// GRPC sends a call's status in trailers.
	GRPC Protocol = "application/grpc"
	// GRPCWeb sends a call's status in a last message.
	GRPCWeb Protocol = "application/grpc-web"
	// ConnectStream sends a call's status in a last message too.
	ConnectStream Protocol = "application/connect"

	// grpcWebText is GRPCWeb in base64. ProtocolOf reports it as Unframed, because the prefixes are encoded too.
	grpcWebText Protocol = "application/grpc-web-text"
)

// ProtocolOf returns the protocol of a request or a response.
func ProtocolOf(h http.Header) Protocol {
	switch p := mediaTypeOf(h); p {
	case GRPC, GRPCWeb, ConnectStream:
		return p
	default:
		return Unframed
	}
}

// mediaTypeOf returns the Content-Type without its parameters and its codec, such as +proto.
func mediaTypeOf(h http.Header) Protocol {
	mediaType, _, _ := strings.Cut(h.Get("Content-Type"), ";")
	mediaType, _, _ = strings.Cut(mediaType, "+")
	return Protocol(mediaType)
}

// IsCall reports whether r comes from a client of gRPC, gRPC-Web or Connect. Any client can make its request look like a call. So use
// the result only to choose the format of an error, never to lift a limit.
func IsCall(r *http.Request) bool {
	switch r.Method {
	case http.MethodGet:
		return strings.Contains(r.URL.RawQuery, "connect=") && r.URL.Query().Get("connect") == "v1"
	case http.MethodPost:
	default:
		return false
	}
	switch mediaTypeOf(r.Header) {
	case GRPC:
		return r.ProtoMajor == 2
	case GRPCWeb, grpcWebText, ConnectStream:
		return true
	default:
		return r.Header["Connect-Protocol-Version"] != nil
	}
}
