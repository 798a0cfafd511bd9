package acme_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/acme"
	"holon/modules/gateway/runtime/gatewaystatus"
)

// The first client waits for the running order. A client of an unknown host fails at once, and causes no order.
func TestFirstClient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGatewayGroup(t)
		s.issuer.orderDuration = 3 * time.Second
		k := s.start("a", t.TempDir(), nil)
		began := time.Now()
		_, err := handshakeFor(k, "other.example.com")
		require.ErrorContains(t, err, "unrecognized name")
		require.Zero(t, time.Since(began))
		shown, err := handshakeFor(k, host)
		require.NoError(t, err)
		require.NoError(t, shown.VerifyHostname(host))
		require.Equal(t, 3*time.Second, time.Since(began))
		again, err := handshakeFor(k, "SHOP.example.com")
		require.NoError(t, err)
		require.Equal(t, shown, again)
		nameless, err := handshakeFor(k, "")
		require.NoError(t, err, "a probe that says no host")
		require.Equal(t, shown, nameless)
		require.Len(t, s.issuer.receivedOrders(), 1)
	})
}

// TestNoCertificateInTime: a client is not kept waiting for an issuer that is slow, or that has refused.
func TestNoCertificateInTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGatewayGroup(t)
		s.issuer.orderDuration = time.Minute
		k := s.start("a", t.TempDir(), nil)
		began := time.Now()
		_, err := handshakeFor(k, host)
		require.Error(t, err)
		require.Equal(t, 4*time.Second, time.Since(began))
		s.stop("a")

		s.issuer.failWith(errors.New("no such account"))
		k = s.start("a", t.TempDir(), nil)
		advanceTime(time.Second)
		began = time.Now()
		_, err = handshakeFor(k, host)
		require.Error(t, err)
		require.Zero(t, time.Since(began))
	})
}

// A short-lived certificate is renewed at half of its lifetime. Until that succeeds, the old one is served, and the retries slow down.
func TestRenewal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGatewayGroup(t)
		k := s.start("a", t.TempDir(), nil)
		advanceTime(time.Second)
		first, err := handshakeFor(k, host)
		require.NoError(t, err)
		s.issuer.failWith(errors.New("out of ink"))
		advanceTime(certLifetime/2 - time.Minute)
		require.Len(t, s.issuer.receivedOrders(), 1)
		advanceTime(20 * time.Hour)
		tries := s.issuer.receivedOrders()[1:]
		var waits []time.Duration
		for i := range tries[1:] {
			waits = append(waits, tries[i+1].at.Sub(tries[i].at).Round(time.Minute)) // rounds are 10 s apart
		}
		require.Equal(t, []time.Duration{2 * time.Minute, 4 * time.Minute, 8 * time.Minute, 16 * time.Minute, 32 * time.Minute,
			64 * time.Minute, 128 * time.Minute, 256 * time.Minute, 6 * time.Hour}, waits)
		shown, err := handshakeFor(k, host)
		require.NoError(t, err)
		require.Equal(t, first, shown)
		state := k.CertificateStates()[0]
		require.Equal(t, "out of ink", state.Fault)
		require.Equal(t, first.NotAfter, state.Until)
		require.Positive(t, time.Until(state.NextOrder))

		s.issuer.failWith(nil)
		advanceTime(6 * time.Hour)
		shown, err = handshakeFor(k, host)
		require.NoError(t, err)
		require.True(t, shown.NotAfter.After(first.NotAfter))
		require.Equal(t, []gatewaystatus.Certificate{{Hosts: []string{host}, Until: shown.NotAfter}}, k.CertificateStates())
	})
}

// A restart reuses the saved files, which only their owner can read. Damaged certificates, and those of another issuer, are ordered
// again.
func TestRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGatewayGroup(t)
		dir := t.TempDir()
		k := s.start("a", dir, nil)
		advanceTime(time.Second)
		first, err := handshakeFor(k, host)
		require.NoError(t, err)
		s.stop("a")
		files, err := filepath.Glob(filepath.Join(dir, "acme", "issuer.example_directory", "*.pem"))
		require.NoError(t, err)
		require.Len(t, files, 2)
		for _, path := range files {
			info, err := os.Stat(path)
			require.NoError(t, err)
			require.Equal(t, os.FileMode(0o600), info.Mode())
		}

		k = s.start("a", dir, nil)
		shown, err := handshakeFor(k, host)
		require.NoError(t, err)
		require.Equal(t, first, shown)
		s.stop("a")

		for _, path := range files {
			require.NoError(t, os.WriteFile(path, []byte("garbage"), 0o600))
		}
		k = s.start("a", dir, nil)
		_, err = handshakeFor(k, host)
		require.NoError(t, err)
		require.Len(t, s.issuer.receivedOrders(), 2)
		s.stop("a")

		k = s.start("a", dir, func(p *acme.Params) { p.Directory = "https://issuer.example/trial" })
		_, err = handshakeFor(k, host)
		require.NoError(t, err)
		require.Len(t, s.issuer.receivedOrders(), 3)
	})
}
