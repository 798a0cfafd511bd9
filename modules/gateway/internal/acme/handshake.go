package acme

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/acme"
)

// TLSConfig is that of the public port, nil for one without TLS.
func (m *Manager) TLSConfig() *tls.Config {
	switch {
	case len(m.hosts) > 0:
		return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: m.getCertificate, GetConfigForClient: m.challengeConfig}
	case m.params.File != nil:
		return m.params.File.Config()
	default:
		return nil
	}
}

// Serves reports whether a host is one of the settings, or of the file's certificate.
func (m *Manager) Serves(host string) bool { return m.hosts[host] != nil || m.coveredByFile(host) }

// challengeConfig tells the issuer, who looks for a proof, from clients.
func (m *Manager) challengeConfig(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if !slices.Equal(hello.SupportedProtos, []string{acme.ALPNProto}) {
		return nil, nil //nolint:nilnil // this one
	}
	host := strings.ToLower(hello.ServerName)
	proof := m.challengeCertificate(hello.Context(), host)
	if proof == nil {
		return nil, fmt.Errorf("no certificate is being ordered for %q", host)
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{proof.Certificate}, NextProtos: []string{acme.ALPNProto}}, nil
}

// getCertificate returns the file's certificate where there is one that is for the host, or for no other either. A client that says
// no host gets the certificate of the first.
func (m *Manager) getCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	host := strings.ToLower(hello.ServerName)
	if m.params.File != nil && (m.hosts[host] == nil || m.coveredByFile(host)) {
		return m.params.File.Config().GetCertificate(hello)
	}
	if host == "" {
		host = m.params.Hosts[0]
	}
	h := m.hosts[host]
	if h == nil {
		return nil, nil //nolint:nilnil // the client is told that nobody of this name is here
	}
	if p, soon := m.currentCertificate(h); p != nil || !soon {
		return certificateOrError(p, host)
	}
	select {
	case <-h.firstCertReady:
	case <-time.After(m.params.HandshakeWait):
	case <-hello.Context().Done():
	case <-m.stopped:
	}
	p, _ := m.currentCertificate(h)
	return certificateOrError(p, host)
}

// currentCertificate returns the certificate of a name, and whether one may come soon where there is none.
func (m *Manager) currentCertificate(h *hostState) (p *keyPair, soon bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return h.cert, time.Until(h.backoff.Next) < m.params.HandshakeWait
}

func certificateOrError(p *keyPair, host string) (*tls.Certificate, error) {
	if p == nil {
		return nil, fmt.Errorf("there is no certificate for %s yet", host)
	}
	return &p.Certificate, nil
}
