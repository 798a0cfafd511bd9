package acme_test

import (
	"crypto/tls"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/acme"
)

// Several gateways share one account and one certificate, which the first by name orders. The issuer may validate at any of them.
func TestSeveralGateways(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGatewayGroup(t)
		s.issuer.orderDuration = 5 * time.Second
		began := time.Now()
		together := func(p *acme.Params) { // no gateway serves before it has found the others
			others := p.Peers
			p.Peers = func() ([]string, bool) {
				names, _ := others()
				return names, time.Now().After(began)
			}
		}
		last := s.start("c", t.TempDir(), together)
		s.issuer.validatesAt = func() *acme.Manager { return last }
		all := []*acme.Manager{last, s.start("b", t.TempDir(), together), s.start("a", t.TempDir(), together)}
		advanceTime(20 * time.Second)
		orders := s.issuer.receivedOrders()
		require.Len(t, orders, 1)
		first, err := handshakeFor(last, host)
		require.NoError(t, err)
		for _, k := range all {
			shown, err := handshakeFor(k, host)
			require.NoError(t, err)
			require.Equal(t, first, shown)
		}

		s.stop("a")
		advanceTime(certLifetime / 2)
		s.stop("b")
		advanceTime(certLifetime / 2)
		require.Len(t, s.issuer.receivedOrders(), 3)
		for _, o := range s.issuer.receivedOrders() {
			require.Equal(t, orders[0].account, o.account, "there is one account, whoever has died")
		}
		shown, err := handshakeFor(last, host)
		require.NoError(t, err)
		require.NotEqual(t, first, shown)
	})
}

// A new gateway whose name sorts first reuses the existing certificate. It waits for a peer that is ordering or does not respond.
func TestNewLeaderReusesCertificate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGatewayGroup(t)
		s.issuer.orderDuration = 10 * time.Second
		b := s.start("b", t.TempDir(), nil)
		advanceTime(time.Second)
		a := s.start("a", t.TempDir(), nil)
		advanceTime(12 * time.Second)
		require.Len(t, s.issuer.receivedOrders(), 1, "b was at it")
		first, err := handshakeFor(b, host)
		require.NoError(t, err)
		shown, err := handshakeFor(a, host)
		require.NoError(t, err)
		require.Equal(t, first, shown)
		s.stop("a")

		s.unreachable["b"] = true
		a = s.start("a", t.TempDir(), nil)
		advanceTime(5 * time.Second)
		require.Len(t, s.issuer.receivedOrders(), 1, "b may have one")
		advanceTime(25 * time.Second)
		require.Len(t, s.issuer.receivedOrders(), 2, "b may be stuck for ever")
		_, err = handshakeFor(a, host)
		require.NoError(t, err)
	})
}

// An expired certificate does not replace a valid one, even if it was issued later.
func TestExpiredCertificateReplacesNoValidOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, long, short := newGatewayGroup(t), t.TempDir(), t.TempDir()
		valid := servedCertificate(t, s.start("a", long, nil))
		s.stop("a")
		advanceTime(time.Minute)
		s.issuer.lifetime = time.Minute
		servedCertificate(t, s.start("b", short, nil))
		s.stop("b")
		advanceTime(time.Hour)
		s.issuer.failWith(errors.New("closed"))
		a, b := s.start("a", long, nil), s.start("b", short, nil)
		advanceTime(time.Minute)
		require.Equal(t, valid, servedCertificate(t, a))
		require.Equal(t, valid, servedCertificate(t, b))
	})
}

// A challenge handshake fails if no order is running, also while the peers are unreachable.
func TestChallengeWithoutOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGatewayGroup(t)
		s.issuer.failWith(errors.New("closed"))
		k := s.start("a", t.TempDir(), nil)
		s.start("b", t.TempDir(), nil)
		for _, name := range []string{host, "other.example.com", ""} {
			_, err := handshake(k, &tls.Config{ServerName: name, NextProtos: []string{"acme-tls/1"}})
			require.Error(t, err, name)
		}
	})
}

// Gateways with different issuers, or without one, exchange no certificates.
func TestDifferentIssuersShareNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGatewayGroup(t)
		s.start("a", t.TempDir(), func(p *acme.Params) { p.Hosts = nil })
		s.start("b", t.TempDir(), func(p *acme.Params) { p.Directory = "https://issuer.example/trial" })
		s.start("c", t.TempDir(), nil)
		advanceTime(5 * time.Second)
		orders := s.issuer.receivedOrders()
		require.Len(t, orders, 2)
		require.NotEqual(t, orders[0].account, orders[1].account)
	})
}
