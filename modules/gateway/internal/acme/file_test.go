package acme_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/acme"
)

// The certificate file takes precedence for its own hosts, and is also served for unknown hosts.
func TestFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGatewayGroup(t)
		file := s.fileFor("old.example.com")
		k := s.start("a", t.TempDir(), func(p *acme.Params) { p.File, p.Hosts = file, []string{host, "old.example.com"} })
		advanceTime(2 * time.Second)
		require.Len(t, s.issuer.receivedOrders(), 1)
		for asked, named := range map[string]string{host: host, "old.example.com": "old.example.com", "other.example.com": "old.example.com", "": "old.example.com"} {
			shown, err := handshakeFor(k, asked)
			require.NoError(t, err)
			require.Equal(t, []string{named}, shown.DNSNames, asked)
		}
		require.Len(t, k.CertificateStates(), 2, "the file, and the host that it does not cover")

		k = s.start("b", t.TempDir(), func(p *acme.Params) { p.File, p.Hosts = file, nil })
		shown, err := handshakeFor(k, host)
		require.NoError(t, err)
		require.Equal(t, []string{"old.example.com"}, shown.DNSNames)
		require.Nil(t, s.start("c", t.TempDir(), func(p *acme.Params) { p.Hosts = nil }).TLSConfig(), "no TLS")
	})
}
