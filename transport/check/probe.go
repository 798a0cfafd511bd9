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
	// timeout bounds one check.
	timeout = 5 * time.Second
	// read is how much of an answer is looked at, in bytes, before the connection is closed.
	read = 4 << 10
)

// Control is that of a net.Dialer. Its error is the reason that is told.
type Control func(network, address string, c syscall.RawConn) error

// prober asks instances. It goes where it is told and no further: it follows no redirection, asks no proxy of the environment, and
// passes on nothing of what it read.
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
				return &forbidden{err}
			}
			return nil
		}
	}
	// Each check makes a connection of its own: whether one can be made is part of the question.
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

// probe asks once. Its error says in a few words what is wrong.
func (p *prober) probe(ctx context.Context, t Target) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if t.GRPC {
		return p.probeGRPC(ctx, t)
	}
	if t.HTTP == "" {
		conn, err := p.dialer.DialContext(ctx, "tcp", t.Address)
		if err != nil {
			return reason(err)
		}
		return conn.Close()
	}
	req, err := t.request(ctx, http.MethodGet, t.HTTP, nil)
	if err != nil {
		return err
	}
	resp, err := p.http.Do(req)
	if err != nil {
		return unanswered(err, "it accepts connections, but sends no HTTP/1.1 response (a gRPC service needs a grpc check)")
	}
	defer func() { _ = resp.Body.Close() }() // it was only looked at
	_, _ = io.CopyN(io.Discard, resp.Body, read)
	if resp.StatusCode < 200 || resp.StatusCode > 299 {
		return fmt.Errorf("it answers %d to GET %s", resp.StatusCode, t.HTTP)
	}
	return nil
}

// request is for a path as it is written, with its query if it has one. Host names no default port.
func (t Target) request(ctx context.Context, method, path string, body io.Reader) (*http.Request, error) {
	at, usual := url.URL{Scheme: "http", Host: t.Address}, ":80"
	if t.TLS {
		at.Scheme, usual = "https", ":443"
	}
	req, err := http.NewRequestWithContext(ctx, method, at.String(), body)
	if err != nil {
		return nil, errors.New("its address is not valid")
	}
	req.URL.Opaque, req.URL.RawQuery, _ = strings.Cut(path, "?")
	req.Host = strings.TrimSuffix(req.Host, usual)
	req.Header.Set("User-Agent", "holon-check")
	return req, nil
}

// forbidden is what Control says.
type forbidden struct{ error }

// reason is why an instance was not reached, in words that stay the same while the cause does.
func reason(err error) error {
	var late interface{ Timeout() bool }
	_, noName := errors.AsType[*net.DNSError](err)
	never, isForbidden := errors.AsType[*forbidden](err)
	insecure := Insecure(err)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return errors.New("connection refused")
	case isForbidden:
		return never.error
	case insecure != "":
		return errors.New(insecure)
	case noName:
		return errors.New("its name is not known")
	case errors.As(err, &late) && late.Timeout():
		return fmt.Errorf("no answer within %s", timeout)
	default:
		return errBroken
	}
}

// errBroken is the reason where no other is known.
var errBroken = errors.New("no connection, or it broke")

// unanswered is the reason for a request that got no response. Wrong is that for an instance that took the connection and then failed: the
// error varies with timing when it speaks another protocol.
func unanswered(err error, wrong string) error {
	op, ok := errors.AsType[*net.OpError](err)
	if why := reason(err); !errors.Is(why, errBroken) || ok && op.Op == "dial" {
		return why
	}
	return errors.New(wrong)
}

// messagePrefix is the size of what comes before a gRPC message: a byte for compression, and four for the length.
const messagePrefix = 5

// probeGRPC calls grpc.health.v1.Health/Check.
func (p *prober) probeGRPC(ctx context.Context, t Target) error {
	message, err := proto.Marshal(&health.HealthCheckRequest{Service: t.GRPCService})
	if err != nil {
		return errors.New("the name of the gRPC service is not valid text")
	}
	body := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...) //nolint:gosec // a name is short
	req, err := t.request(ctx, http.MethodPost, health.Health_Check_FullMethodName, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set("Te", "trailers")
	resp, err := p.http2.RoundTrip(req)
	if err != nil {
		return unanswered(err, "it accepts connections, but sends no HTTP/2 response (check the port, and whether it needs https)")
	}
	defer func() { _ = resp.Body.Close() }() // it has been read
	if body, err = io.ReadAll(io.LimitReader(resp.Body, read)); err != nil {
		return reason(err)
	}
	said := cmp.Or(resp.Trailer.Get("Grpc-Status"), resp.Header.Get("Grpc-Status"))
	code, err := strconv.ParseUint(said, 10, 8)
	var answer health.HealthCheckResponse
	switch {
	case err != nil:
		return fmt.Errorf("it answers a gRPC health check with HTTP status %d and no grpc-status", resp.StatusCode)
	case codes.Code(code) == codes.Unimplemented:
		return errors.New("it does not implement grpc.health.v1.Health: add that service to it, or use a tcp check")
	case codes.Code(code) == codes.NotFound:
		return fmt.Errorf("its gRPC health service does not know the service %q", t.GRPCService)
	case codes.Code(code) != codes.OK:
		return fmt.Errorf("it answers a gRPC health check with %s", codes.Code(code))
	case len(body) < messagePrefix || body[0] != 0 || proto.Unmarshal(body[messagePrefix:], &answer) != nil:
		return errors.New("its answer to a gRPC health check cannot be read")
	case answer.GetStatus() != health.HealthCheckResponse_SERVING:
		return fmt.Errorf("its gRPC health is %s", answer.GetStatus())
	}
	return nil
}

// Insecure says why there was no agreement on how to speak securely, before anything was sent; "" where that is not what went wrong.
func Insecure(err error) string {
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
		return "no agreement on TLS"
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
