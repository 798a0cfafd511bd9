package acme_test

import (
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/acme"
)

// TestRenewalTime checks in which range of minutes the second order happens.
func TestRenewalTime(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	window := func(start, end time.Duration) func(*x509.Certificate) (acme.RenewalWindow, error) {
		return func(c *x509.Certificate) (acme.RenewalWindow, error) {
			return acme.RenewalWindow{Start: c.NotBefore.Add(start * time.Minute), End: c.NotBefore.Add(end * time.Minute)}, nil
		}
	}
	for name, c := range map[string]struct {
		age, lasts time.Duration
		window     func(*x509.Certificate) (acme.RenewalWindow, error)
		from, to   float64
	}{
		"a third of 90 days": {60*day - 7*time.Hour, 30*day + 7*time.Hour, nil, 420, 421},
		"half of 6 days":     {3*day - 7*time.Hour, 3*day + 7*time.Hour, nil, 420, 421},
		"no response":        {0, 100 * time.Minute, func(*x509.Certificate) (acme.RenewalWindow, error) { return acme.RenewalWindow{}, errors.New("down") }, 50, 51},
		"early window":       {0, 100 * time.Minute, window(30, 40), 30, 41},
		"late window":        {0, 100 * time.Minute, window(70, 80), 70, 81},
		"window after end":   {0, 100 * time.Minute, window(200, 300), 90, 91},
		"always in the past": {0, 100 * time.Minute, window(-60, -50), 25, 26},
		"due when it comes":  {time.Hour, 20 * time.Minute, nil, 5, 6},
		"clock far ahead":    {100 * day, -10 * day, nil, 360, 361},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newGatewayGroup(t)
				s.issuer.age, s.issuer.lifetime, s.issuer.window = c.age, c.lasts, c.window
				s.start("a", t.TempDir(), nil)
				advanceTime(time.Duration(c.to) * time.Minute)
				orders := s.issuer.receivedOrders()
				require.Len(t, orders, 2)
				require.GreaterOrEqual(t, orders[1].at.Sub(orders[0].at).Minutes(), c.from)
			})
		})
	}
}

// TestWindow uses the example certificate of RFC 9773, whose serial number needs a leading zero.
func TestWindow(t *testing.T) {
	t.Parallel()
	responses := make(chan string, 1)
	mux := http.NewServeMux()
	mux.HandleFunc("/directory", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"renewalInfo": "https://%s/info"}`, r.Host)
	})
	mux.HandleFunc("/info/aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "7200")
		fmt.Fprint(w, <-responses)
	})
	server := httptest.NewTLSServer(mux)
	defer server.Close()
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	issuer := acme.NewClient(server.URL+"/directory", "", nil, roots)
	leaf := &x509.Certificate{SerialNumber: big.NewInt(0x87654321),
		AuthorityKeyId: []byte("\x69\x88\x5b\x6b\x87\x46\x40\x41\xe1\xb3\x7b\x84\x7b\xa0\xae\x2c\xde\x01\xc8\xd4")}

	responses <- `{"suggestedWindow": {"start": "2025-01-02T04:00:00Z", "end": "2025-01-03T04:00:00Z"}, "explanationURL": "https://issuer.example/why"}`
	w, err := issuer.RenewalWindow(t.Context(), leaf)
	require.NoError(t, err)
	start := time.Date(2025, 1, 2, 4, 0, 0, 0, time.UTC)
	require.Equal(t, acme.RenewalWindow{Start: start, End: start.AddDate(0, 0, 1), Explanation: "https://issuer.example/why", RetryAfter: 2 * time.Hour}, w)
	for _, bad := range []string{"<html>", "{}", `{"suggestedWindow": {"start": "2025-01-02T04:00:00Z", "end": "2025-01-02T04:00:00Z"}}`} {
		responses <- bad
		w, err := issuer.RenewalWindow(t.Context(), leaf)
		require.Error(t, err, bad)
		require.Equal(t, acme.RenewalWindow{RetryAfter: 2 * time.Hour}, w, bad)
	}
}

// A revoked certificate is replaced on all gateways, even by one that expires earlier. Only one gateway polls the window, as often as
// the issuer specifies.
func TestRevoked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, dir := newGatewayGroup(t), t.TempDir()
		s.issuer.lifetime = 90 * 24 * time.Hour
		revoked := servedCertificate(t, s.start("a", dir, nil))
		b := s.start("b", t.TempDir(), nil)
		advanceTime(6 * time.Hour)
		s.stop("a")
		began := time.Now()
		s.issuer.locked(func() {
			s.issuer.lifetime, s.issuer.polls = 45*24*time.Hour, nil
			s.issuer.window = func(c *x509.Certificate) (acme.RenewalWindow, error) {
				if c.Equal(revoked) && time.Since(began) > 25*time.Minute {
					return acme.RenewalWindow{Start: began.Add(-time.Hour), End: began}, nil
				}
				return acme.RenewalWindow{Start: c.NotAfter.Add(-48 * time.Hour), End: c.NotAfter, RetryAfter: 10 * time.Minute}, nil
			}
		})
		a := s.start("a", dir, nil)
		advanceTime(29 * time.Minute)
		require.Equal(t, revoked, servedCertificate(t, b))
		s.issuer.locked(func() { require.Len(t, s.issuer.polls, 3) })
		advanceTime(5 * time.Minute)
		require.Len(t, s.issuer.receivedOrders(), 2)
		require.True(t, servedCertificate(t, a).NotAfter.Before(revoked.NotAfter))
		require.Equal(t, servedCertificate(t, a), servedCertificate(t, b))
	})
}
