package acme_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"os"
	"syscall"
	"testing"

	"holon/cmd/internal/process/nodetest"
)

func TestMain(m *testing.M) {
	// Make Pebble validate each challenge without delay, and require a new challenge for each order.
	if err := errors.Join(os.Setenv("PEBBLE_VA_NOSLEEP", "1"), os.Setenv("PEBBLE_AUTHZREUSE", "0")); err != nil {
		panic(err)
	}
	// Run all tests at once, because they mostly wait for Pebble and for the gateways' periodic checks.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	m.Run()
}

// sendSIGHUP makes the gateway order any due certificate immediately.
func sendSIGHUP(n *nodetest.Node) { n.Signal(syscall.SIGHUP) }

// servedCertificate returns the certificate that a gateway presents for a host, or nil if it has none from this issuer.
func (i *issuer) servedCertificate(gateway *nodetest.Node, host string) *x509.Certificate {
	c, err := tls.Dial("tcp", gateway.HTTPAddr(), &tls.Config{ServerName: host, RootCAs: i.roots})
	if err != nil {
		return nil
	}
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0]
}
