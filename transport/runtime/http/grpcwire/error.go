package grpcwire

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/grpc/codes"
)

// Error is the status of a call that has failed.
type Error struct {
	Code    codes.Code
	Message string
	// Metadata reaches the client together with the status.
	Metadata http.Header
}

// Write sends the error as the whole response to r, for which IsCall must be true.
func (e Error) Write(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h["Content-Length"] = nil // a gRPC client would treat it as metadata
	h.Set("Content-Type", r.Header.Get("Content-Type"))
	httpStatus := http.StatusOK
	var body []byte
	switch protocol := mediaTypeOf(r.Header); protocol {
	case GRPC:
		maps.Copy(h, e.trailers()) // a client retries a call only if one frame holds the whole response
	case GRPCWeb, ConnectStream:
		body = e.lastMessage(protocol) // unlike a header, a browser can read it whatever CORS exposes
	case grpcWebText:
		body = base64.StdEncoding.AppendEncode(nil, e.lastMessage(GRPCWeb))
	default:
		maps.Copy(h, e.Metadata)
		h.Set("Content-Type", "application/json")
		httpStatus = HTTPStatus(e.Code)
		body, _ = json.Marshal(e.forConnect()) // strings cannot fail
	}
	w.WriteHeader(httpStatus)
	_, _ = w.Write(body) // fails only if the client has disconnected
}

// WriteEnd ends a response with the error, after its headers and any whole messages. It writes nothing to an Unframed response.
func (e Error) WriteEnd(w http.ResponseWriter) {
	switch protocol := ProtocolOf(w.Header()); protocol {
	case GRPC:
		for name, values := range e.trailers() {
			w.Header()[http.TrailerPrefix+name] = values
		}
	case GRPCWeb, ConnectStream:
		_, _ = w.Write(e.lastMessage(protocol)) // fails only if the client has disconnected
	default:
	}
}

// trailers returns the error as gRPC and gRPC-Web send it.
func (e Error) trailers() http.Header {
	h := http.Header{StatusHeader: {strconv.Itoa(int(e.Code))}, "Grpc-Message": {percentEncode(e.Message)}}
	maps.Copy(h, e.Metadata)
	return h
}

// connectError is an error in Connect's JSON.
type connectError struct {
	Code    connect.Code `json:"code"`
	Message string       `json:"message"`
}

func (e Error) forConnect() connectError { return connectError{connect.Code(e.Code), e.Message} }

// lastMessage returns the message that ends a call by GRPCWeb or ConnectStream.
func (e Error) lastMessage(p Protocol) []byte {
	var text []byte
	if p == ConnectStream {
		text, _ = json.Marshal(struct { // strings cannot fail
			Error    connectError `json:"error"`
			Metadata http.Header  `json:"metadata,omitempty"`
		}{e.forConnect(), e.Metadata})
	} else {
		text = formatWebTrailers(e.trailers())
	}
	prefix := binary.BigEndian.AppendUint32([]byte{endFlags[p]}, uint32(len(text)))
	return slices.Concat(prefix, text)
}

// formatWebTrailers formats trailers like the headers of HTTP/1.1, with the lowercase names that gRPC-Web requires.
func formatWebTrailers(trailers http.Header) []byte {
	lowercase := make(http.Header, len(trailers))
	for name, values := range trailers {
		lowercase[strings.ToLower(name)] = values
	}
	var text bytes.Buffer
	_ = lowercase.Write(&text) // a buffer cannot fail
	return text.Bytes()
}

// percentEncode encodes text for the grpc-message header.
func percentEncode(text string) string {
	var b strings.Builder
	for _, c := range []byte(text) {
		if c < ' ' || c > '~' || c == '%' {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
