package trust

import (
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"
)

// Join uses the token to request a certificate from the node at addr. If cluster is not empty, that node must belong to it. The
// private key never leaves this process. After a lost reply, call Join again with the same key, which does not count as another use of
// the token.
func (t Token) Join(ctx context.Context, dial DialFunc, addr, cluster string, subject Subject, key crypto.Signer) (*Bundle, error) {
	verifyServer := func(chain []*x509.Certificate) error {
		c := t.findTrustedIssuer(chain)
		if c == nil && hasSecretDerivedIssuerName(chain[0]) {
			return &RefusedError{"it uses a cluster_secret, and takes no tokens: give this node the same secret"}
		}
		if c == nil {
			return &RefusedError{"it is of another cluster than the token"}
		}
		if is := clusterIDOfCert(c); cluster != "" && is != cluster {
			return &RefusedError{fmt.Sprintf(tokenErrorPrefix+"is for cluster %s, and this data dir belongs to %s: use another data dir", is, cluster)}
		}
		return nil
	}
	return requestCertificate(ctx, dial, addr, tls.Certificate{}, verifyServer, joinRequest{Secret: t.secret, Node: subject.Node, Modules: subject.Modules, Signs: true}, key)
}

// Renew requests a new certificate for a new key from the node at addr. That is possible until a year after the old certificate has
// expired.
func (b *Bundle) Renew(ctx context.Context, dial DialFunc, addr string) (*Bundle, error) {
	verifyServer := func(chain []*x509.Certificate) error {
		_, err := b.verifyChain(chain, time.Now())
		return err
	}
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	return requestCertificate(ctx, dial, addr, b.tlsCert, verifyServer, joinRequest{Node: b.Node, Modules: b.Modules, Signs: true}, key)
}

// RefusedError means that the contacted node responded, but did not issue a certificate.
type RefusedError struct{ Why string }

func (e *RefusedError) Error() string { return e.Why }

// Final reports whether the join token itself was rejected, so that trying another node of the cluster is pointless.
func (e *RefusedError) Final() bool { return strings.HasPrefix(e.Why, tokenErrorPrefix) }

// requestCertificate sends one join request on a new connection. It sends nothing until verifyServer has accepted the other node's
// certificates.
func requestCertificate(
	ctx context.Context, dial DialFunc, addr string, own tls.Certificate, verifyServer func([]*x509.Certificate) error, req joinRequest, key crypto.Signer,
) (*Bundle, error) {
	var err error
	if req.Request, err = x509.CreateCertificateRequest(nil, &x509.CertificateRequest{}, key); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	c, err := dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }() // The exchange is over, so an error does not matter.
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	defer stop()
	secured := tls.Client(c, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocolJoin},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil },
		InsecureSkipVerify:   true, //nolint:gosec // VerifyConnection verifies the certificate
		VerifyConnection:     func(s tls.ConnectionState) error { return verifyServer(s.PeerCertificates) },
	})
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("authenticate the node at %s: %w", addr, err)
	}
	req.Now = time.Now()
	if err := json.NewEncoder(secured).Encode(req); err != nil {
		return nil, err
	}
	var reply joinReply
	if err := json.NewDecoder(io.LimitReader(secured, maxJoinReplyBytes)).Decode(&reply); err != nil {
		return nil, fmt.Errorf("read the reply of %s: %w", addr, err)
	}
	if reply.Refused != "" {
		return nil, &RefusedError{reply.Refused}
	}
	blocks, err := parseBlocks([]byte(reply.Bundle))
	if err != nil {
		return nil, fmt.Errorf("the certificate from %s: %w", addr, err)
	}
	blocks.key = key
	return newBundle(blocks)
}
