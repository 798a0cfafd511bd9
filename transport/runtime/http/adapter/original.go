package adapter

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/fxamacker/cbor/v2"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/runtime/http/httpchain"
)

// original holds the parts of a client's request that a gateway changes, or that the hop to another node cannot carry. The adapter
// puts them back before it calls the handler. In one process, an original travels in the context. Between nodes it travels in
// headerOriginal, as CBOR in base64, so the names of its fields are a wire format.
//
// The request itself is sanitized as for any handler. A node of a release that ignores the header therefore sees no forged headers.
type original struct {
	Proto string
	TLS   *tlsState `cbor:",omitempty"`
	// IsCall is true for a call of a gRPC service, by any protocol.
	IsCall bool

	// AsSent is true if the handler gets the request as it was sent. Only then are the following fields set.
	AsSent           bool        `cbor:",omitempty"`
	Header           http.Header // never left out, because a handler may write to an empty one
	TransferEncoding []string    `cbor:",omitempty"`
	Close            bool        `cbor:",omitempty"`
	// URL is nil if the route changes the path.
	URL        *urlFields `cbor:",omitempty"`
	RequestURI string     `cbor:",omitempty"`
	// HasParentSpan is true if the application had started a span before it passed the request to its node.
	HasParentSpan bool `cbor:",omitempty"`
}

// urlFields is encoded field by field. A url.URL would be encoded as text, with other escapes than the client's.
type urlFields url.URL

const defaultProto = "HTTP/1.1"

type originalKey struct{}

// KeepOriginal returns a request from which the handler learns the protocol and the TLS state of r, on any node. If header is not nil,
// the handler gets it in place of the headers that the gateway sends, and with keepURL also the URL of r. isCall marks a call of a gRPC
// service.
func KeepOriginal(r *http.Request, header http.Header, keepURL, isCall bool) *http.Request {
	isPlainHTTP := r.Proto == defaultProto && r.TLS == nil
	if isPlainHTTP && header == nil && !isCall {
		return r
	}
	o := &original{Proto: r.Proto, TLS: (*tlsState)(r.TLS), IsCall: isCall, AsSent: header != nil}
	if o.AsSent {
		o.Header = header
		o.TransferEncoding = r.TransferEncoding
		o.Close = r.Close
		o.HasParentSpan = trace.SpanContextFromContext(httpchain.HostContext(r.Context())).IsValid()
		if keepURL {
			o.URL = new(urlFields(*r.URL))
			o.RequestURI = r.RequestURI
		}
	}
	return r.WithContext(context.WithValue(r.Context(), originalKey{}, o))
}

// SendOriginal adds what KeepOriginal has kept to the headers of a request for another node.
func SendOriginal(r *http.Request) {
	if o := originalOf(r); o != unchanged {
		encoded, _ := cbor.Marshal(o) // strings and numbers cannot fail
		r.Header.Set(headerOriginal, base64.StdEncoding.EncodeToString(encoded))
	}
}

// originalDecoder accepts any bytes in a string, as headers and paths do.
var originalDecoder, _ = cbor.DecOptions{UTF8: cbor.UTF8DecodeInvalid}.DecMode()

// receiveOriginal undoes SendOriginal, and returns the context for the request.
func receiveOriginal(r *http.Request) (context.Context, error) {
	if r.Header[headerOriginal] == nil {
		return r.Context(), nil
	}
	o := new(original)
	if err := originalDecoder.Unmarshal([]byte(takeBase64Header(r.Header, headerOriginal)), o); err != nil {
		return nil, fmt.Errorf("the gateway's description of the request cannot be read: %w", err)
	}
	return context.WithValue(r.Context(), originalKey{}, o), nil
}

// unchanged is the original of a request for which the gateway had nothing to keep.
var unchanged = &original{Proto: defaultProto}

func originalOf(r *http.Request) *original {
	if o, ok := r.Context().Value(originalKey{}).(*original); ok {
		return o
	}
	return unchanged
}

// restore returns the request that the handler gets for the gateway's request r.
func (o *original) restore(ctx context.Context, r *http.Request) (in *http.Request) {
	if o.AsSent {
		in = r.WithContext(ctx)
		in.Header = o.Header
		in.TransferEncoding = o.TransferEncoding
		in.Close = o.Close
		SetPrincipal(in.Header, readPrincipal(r.Header))
	} else {
		in = copyWireFields(ctx, r)
	}
	if o.URL != nil {
		in.URL = (*url.URL)(o.URL)
		in.RequestURI = o.RequestURI
	}
	if in.Body == nil {
		in.Body = http.NoBody
	}
	in.Proto = o.Proto
	in.TLS = (*tls.ConnectionState)(o.TLS)
	in.ProtoMajor, in.ProtoMinor, _ = http.ParseHTTPVersion(o.Proto)
	return in
}

// tlsState is a tls.ConnectionState that can be encoded.
type tlsState tls.ConnectionState

// encodedTLSState has a state's certificates in DER: first those of the client, and then each verified chain.
type encodedTLSState struct {
	State  tls.ConnectionState
	Chains [][]byte
}

func (s *tlsState) MarshalCBOR() ([]byte, error) {
	out := encodedTLSState{State: tls.ConnectionState(*s)}
	out.State.PeerCertificates = nil
	out.State.VerifiedChains = nil
	for _, chain := range slices.Concat([][]*x509.Certificate{s.PeerCertificates}, s.VerifiedChains) {
		var der []byte
		for _, c := range chain {
			der = append(der, c.Raw...)
		}
		out.Chains = append(out.Chains, der)
	}
	return cbor.Marshal(out)
}

func (s *tlsState) UnmarshalCBOR(data []byte) error {
	var in encodedTLSState
	if err := originalDecoder.Unmarshal(data, &in); err != nil {
		return err
	}
	*s = tlsState(in.State)
	for i, der := range in.Chains {
		switch chain, err := x509.ParseCertificates(der); {
		case err != nil:
			return err
		case i == 0:
			s.PeerCertificates = chain
		default:
			s.VerifiedChains = append(s.VerifiedChains, chain)
		}
	}
	return nil
}
