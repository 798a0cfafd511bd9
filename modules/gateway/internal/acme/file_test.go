package acme_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/acme"
)

// TestFile goes first for the hosts that it is for, and stands in for those that nobody has named.
func TestFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStreet(t)
		file := s.fileFor("old.example.com")
		k := s.open("a", t.TempDir(), func(p *acme.Params) { p.File, p.Hosts = file, []string{host, "old.example.com"} })
		pass(2 * time.Second)
		require.Len(t, s.issuer.had(), 1)
		for asked, named := range map[string]string{host: host, "old.example.com": "old.example.com", "other.example.com": "old.example.com", "": "old.example.com"} {
			shown, err := hello(k, asked)
			require.NoError(t, err)
			require.Equal(t, []string{named}, shown.DNSNames, asked)
		}
		require.Len(t, k.States(), 2, "the file, and the host that it does not cover")

		k = s.open("b", t.TempDir(), func(p *acme.Params) { p.File, p.Hosts = file, nil })
		shown, err := hello(k, host)
		require.NoError(t, err)
		require.Equal(t, []string{"old.example.com"}, shown.DNSNames)
		require.Nil(t, s.open("c", t.TempDir(), func(p *acme.Params) { p.Hosts = nil }).Config(), "no TLS")
	})
}
