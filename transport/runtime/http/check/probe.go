package check

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"
)

const (
	// probeTimeout limits the duration of one probe.
	probeTimeout = 5 * time.Second
	// maxResponseBytes is how much of a response body is read before the connection is closed.
	maxResponseBytes = 4 << 10
)

// Control can refuse an address before a probe dials it, like net.Dialer.Control. Its error becomes the reason in the instance's
// Health.
type Control func(network, address string, c syscall.RawConn) error

// prober makes single probes. It contacts only the target: it follows no redirects, and ignores the proxy variables of the
// environment. It never reports the body of a response.
type prober struct {
	http   *http.Client
	http2  *http.Transport
	dialer net.Dialer
}

func newProber(control Control, roots *x509.CertPool) *prober {
	p := new(prober)
	if control != nil {
		p.dialer.Control = func(network, address string, c syscall.RawConn) error {
			if err := control(network, address, c); err != nil {
				return &forbiddenAddressError{err}
			}
			return nil
		}
	}
	// Each probe opens a new connection, because it must also show that the instance accepts connections.
	transport := func() *http.Transport {
		return &http.Transport{DialContext: p.dialer.DialContext, TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
			DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: 64 << 10}
	}
	p.http = &http.Client{Transport: transport(), CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	p.http2 = transport()
	p.http2.Protocols = new(http.Protocols)
	p.http2.Protocols.SetHTTP2(true)
	p.http2.Protocols.SetUnencryptedHTTP2(true)
	return p
}

// probe probes a target once. Its error is a short reason for people to read.
func (p *prober) probe(ctx context.Context, t Target) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if t.GRPC {
		return p.probeGRPC(ctx, t)
	}
	if t.HTTP == "" {
		conn, err := p.dialer.DialContext(ctx, "tcp", t.Address)
		if err != nil {
			return failureReason(err)
		}
		return conn.Close()
	}
	req, err := t.newRequest(ctx, http.MethodGet, t.HTTP, nil)
	if err != nil {
		return err
	}
	resp, err := p.http.Do(req)
	if err != nil {
		return noResponseReason(err, "it accepts connections, but sends no HTTP/1.1 response (a gRPC service needs a grpc check)")
	}
	defer func() { _ = resp.Body.Close() }() // only the status matters
	_, _ = io.CopyN(io.Discard, resp.Body, maxResponseBytes)
	if resp.StatusCode < 200 || resp.StatusCode > 299 {
		return fmt.Errorf("it answers %d to GET %s", resp.StatusCode, t.HTTP)
	}
	return nil
}

// newRequest returns a request that sends path, including its query, exactly as written. The Host header omits a default port.
func (t Target) newRequest(ctx context.Context, method, path string, body io.Reader) (*http.Request, error) {
	target, defaultPort := url.URL{Scheme: "http", Host: t.Address}, ":80"
	if t.TLS {
		target.Scheme, defaultPort = "https", ":443"
	}
	req, err := http.NewRequestWithContext(ctx, method, target.String(), body)
	if err != nil {
		return nil, errors.New("its address is not valid")
	}
	req.URL.Opaque, req.URL.RawQuery, _ = strings.Cut(path, "?")
	req.Host = strings.TrimSuffix(req.Host, defaultPort)
	req.Header.Set("User-Agent", "holon-check")
	return req, nil
}

// forbiddenAddressError wraps the error with which Control refused an address.
type forbiddenAddressError struct{ error }

// failureReason describes why an instance was not reached. The same cause always gives the same text, because a new text counts as a
// change of health.
func failureReason(err error) error {
	var timeoutErr interface{ Timeout() bool }
	_, isDNSError := errors.AsType[*net.DNSError](err)
	forbidden, isForbidden := errors.AsType[*forbiddenAddressError](err)
	tlsReason := TLSFailureReason(err)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return errors.New("connection refused")
	case isForbidden:
		return forbidden.error
	case tlsReason != "":
		return errors.New(tlsReason)
	case isDNSError:
		return errors.New("its host name cannot be resolved")
	case errors.As(err, &timeoutErr) && timeoutErr.Timeout():
		return fmt.Errorf("no answer within %s", probeTimeout)
	default:
		return errBroken
	}
}

// errBroken is the reason for a network error that has no more specific description.
var errBroken = errors.New("the connection could not be opened, or broke")

// noResponseReason describes why a probe got no response. If the instance accepted the connection and then failed, it returns the text
// wrongProtocolReason instead of err. With a wrong protocol, err would vary with timing.
func noResponseReason(err error, wrongProtocolReason string) error {
	op, ok := errors.AsType[*net.OpError](err)
	if why := failureReason(err); !errors.Is(why, errBroken) || ok && op.Op == "dial" {
		return why
	}
	return errors.New(wrongProtocolReason)
}

// messagePrefixSize is the size of the prefix of a gRPC message: one byte for compression, and four for the length.
const messagePrefixSize = 5

// probeGRPC calls grpc.health.v1.Health/Check.
func (p *prober) probeGRPC(ctx context.Context, t Target) error {
	message, err := proto.Marshal(&health.HealthCheckRequest{Service: t.GRPCService})
	if err != nil {
		return errors.New("the name of the gRPC service is not valid text")
	}
	body := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...) //nolint:gosec // a name is short
	req, err := t.newRequest(ctx, http.MethodPost, health.Health_Check_FullMethodName, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set("Te", "trailers")
	resp, err := p.http2.RoundTrip(req)
	if err != nil {
		return noResponseReason(err, "it accepts connections, but sends no HTTP/2 response (check the port, and whether it needs https)")
	}
	defer func() { _ = resp.Body.Close() }() // the body has been read by then
	if body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes)); err != nil {
		return failureReason(err)
	}
	grpcStatus := cmp.Or(resp.Trailer.Get("Grpc-Status"), resp.Header.Get("Grpc-Status"))
	code, err := strconv.ParseUint(grpcStatus, 10, 8)
	var response health.HealthCheckResponse
	switch {
	case err != nil:
		return fmt.Errorf("it answers a gRPC health check with HTTP status %d and no grpc-status", resp.StatusCode)
	case codes.Code(code) == codes.Unimplemented:
		return errors.New("it does not implement grpc.health.v1.Health: add that service to it, or use a tcp check")
	case codes.Code(code) == codes.NotFound:
		return fmt.Errorf("its gRPC health service does not know the service %q", t.GRPCService)
	case codes.Code(code) != codes.OK:
		return fmt.Errorf("it answers a gRPC health check with %s", codes.Code(code))
	case len(body) < messagePrefixSize || body[0] != 0 || proto.Unmarshal(body[messagePrefixSize:], &response) != nil:
		return errors.New("its answer to a gRPC health check cannot be read")
	case response.GetStatus() != health.HealthCheckResponse_SERVING:
		return fmt.Errorf("its gRPC health is %s", response.GetStatus())
	}
	return nil
}

// TLSFailureReason describes why a TLS handshake failed, in which case no request was sent. It returns "" if err is no such failure.
func TLSFailureReason(err error) string {
	_, noTLS := errors.AsType[tls.RecordHeaderError](err)
	_, alert := errors.AsType[tls.AlertError](err)
	_, bad := errors.AsType[*tls.CertificateVerificationError](err)
	_, authority := errors.AsType[x509.UnknownAuthorityError](err)
	_, name := errors.AsType[x509.HostnameError](err)
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case noTLS, errors.Is(err, http.ErrSchemeMismatch):
		return "it does not speak TLS"
	case alert:
		return "the TLS handshake failed"
	case authority:
		return "its certificate is from an unknown authority (ca_file)"
	case name:
		return "its certificate is for another name"
	case isInvalid && invalid.Reason == x509.Expired:
		return "its certificate has expired or is not valid yet"
	case bad:
		return "its certificate is not valid"
	default:
		return ""
	}
}
