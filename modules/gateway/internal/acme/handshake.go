package acme

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/acme"
)

// Config is that of the public port, nil for one without TLS.
func (k *Keeper) Config() *tls.Config {
	switch {
	case len(k.names) > 0:
		return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: k.certificate, GetConfigForClient: k.greet}
	case k.p.File != nil:
		return k.p.File.Config()
	default:
		return nil
	}
}

// Serves reports whether a host is one of the settings, or of the file's certificate.
func (k *Keeper) Serves(host string) bool { return k.names[host] != nil || k.covered(host) }

// greet tells the issuer, who looks for a proof, from clients.
func (k *Keeper) greet(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if !slices.Equal(hello.SupportedProtos, []string{acme.ALPNProto}) {
		return nil, nil //nolint:nilnil // this one
	}
	host := strings.ToLower(hello.ServerName)
	proof := k.proofFor(hello.Context(), host)
	if proof == nil {
		return nil, fmt.Errorf("no certificate is being ordered for %q", host)
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{proof.Certificate}, NextProtos: []string{acme.ALPNProto}}, nil
}

// certificate returns the file's certificate where there is one that is for the host, or for no other either. A client that says
// no host gets the certificate of the first.
func (k *Keeper) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	host := strings.ToLower(hello.ServerName)
	if k.p.File != nil && (k.names[host] == nil || k.covered(host)) {
		return k.p.File.Config().GetCertificate(hello)
	}
	if host == "" {
		host = k.p.Hosts[0]
	}
	n := k.names[host]
	if n == nil {
		return nil, nil //nolint:nilnil // the client is told that nobody of this name is here
	}
	if p, soon := k.now(n); p != nil || !soon {
		return certificateOf(p, host)
	}
	select {
	case <-n.came:
	case <-time.After(k.p.Wait):
	case <-hello.Context().Done():
	case <-k.ended:
	}
	p, _ := k.now(n)
	return certificateOf(p, host)
}

// now returns the certificate of a name, and whether one may come soon where there is none.
func (k *Keeper) now(n *name) (p *pair, soon bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return n.pair, time.Until(n.backoff.Next) < k.p.Wait
}

func certificateOf(p *pair, host string) (*tls.Certificate, error) {
	if p == nil {
		return nil, fmt.Errorf("there is no certificate for %s yet", host)
	}
	return &p.Certificate, nil
}
