package acme

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/acme"
)

// TLSConfig returns the configuration of the public port, or nil if the port does not use TLS.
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

// ServesHost reports whether a host is in Params.Hosts, or is covered by the certificate file.
func (m *Manager) ServesHost(host string) bool {
	return m.hosts[host] != nil || m.coveredByCertificateFile(host)
}

// challengeConfig returns the configuration for an issuer that validates a tls-alpn-01 challenge. For ordinary clients it returns nil,
// which keeps the default configuration.
func (m *Manager) challengeConfig(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if !slices.Equal(hello.SupportedProtos, []string{acme.ALPNProto}) {
		return nil, nil //nolint:nilnil // nil keeps the default configuration
	}
	host := strings.ToLower(hello.ServerName)
	proof := m.challengeCertificate(hello.Context(), host)
	if proof == nil {
		return nil, fmt.Errorf("no certificate is being ordered for %q", host)
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{proof.Certificate}, NextProtos: []string{acme.ALPNProto}}, nil
}

// getCertificate selects the certificate for a handshake. The certificate file is used for the hosts that it covers, and for unknown
// hosts. Without a file, a client that sends no server name gets the certificate of the first host. A handshake may wait for a host's
// first certificate.
func (m *Manager) getCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	host := strings.ToLower(hello.ServerName)
	if m.params.File != nil && (m.hosts[host] == nil || m.coveredByCertificateFile(host)) {
		return m.params.File.Config().GetCertificate(hello)
	}
	if host == "" {
		host = m.params.Hosts[0]
	}
	h := m.hosts[host]
	if h == nil {
		return nil, nil //nolint:nilnil // crypto/tls then sends the alert unrecognized_name
	}
	p, soon := m.currentCertificate(h)
	if p == nil && soon {
		select {
		case <-h.firstCertReady:
		case <-time.After(m.params.HandshakeWait):
		case <-hello.Context().Done():
		case <-m.stopped:
		}
		p, _ = m.currentCertificate(h)
	}
	if p == nil {
		return nil, fmt.Errorf("there is no certificate for %s yet", host)
	}
	return &p.Certificate, nil
}

// currentCertificate returns the certificate of a host, or nil. orderAllowedSoon is true if a certificate may be ordered within
// HandshakeWait. Only then is it useful for a TLS handshake to wait for a new certificate.
func (m *Manager) currentCertificate(h *hostState) (p *keyPair, orderAllowedSoon bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return h.cert, time.Until(h.backoff.Next) < m.params.HandshakeWait
}
