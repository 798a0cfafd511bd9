package acme_test

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	protocol "golang.org/x/crypto/acme"

	"holon/modules/gateway/internal/acme"
	"holon/modules/gateway/runtime/gatewaystatus"
)

// A node that restarts every 30 s orders about as rarely as one that keeps running, whether its orders fail or never finish.
func TestCrashLoop(t *testing.T) {
	t.Parallel()
	for fault, want := range map[error][]int{errors.New("closed"): {0, 120, 360}, nil: {0, 30, 150, 390}} {
		synctest.Test(t, func(t *testing.T) {
			s, dir, began := newGatewayGroup(t), t.TempDir(), time.Now()
			s.issuer.orderDuration, s.issuer.fault = time.Minute, fault
			for i := range 16 {
				s.start(strconv.Itoa(i), dir, nil)
				advanceTime(time.Second / 2)
				s.stop(strconv.Itoa(i))
				advanceTime(30*time.Second - time.Second/2)
			}
			var seconds []int
			for _, o := range s.issuer.receivedOrders() {
				seconds = append(seconds, int(o.at.Sub(began).Seconds()))
			}
			require.Equal(t, want, seconds)

			s.issuer.orderDuration, s.issuer.fault = 0, nil
			k := s.start("mended", dir, nil)
			require.NotEmpty(t, k.CertificateStates()[0].Fault, "the operator is told why there is no certificate")
			k.RetryFailedOrders()
			synctest.Wait()
			require.Equal(t, []gatewaystatus.Certificate{{Hosts: []string{host}, Until: servedCertificate(t, k).NotAfter}}, k.CertificateStates())
		})
	}
}

// If the issuer wants every certificate replaced at once, restarts cause no new order. Only an operator's retry does.
func TestRestartsWithWrongWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, dir := newGatewayGroup(t), t.TempDir()
		s.issuer.window = func(c *x509.Certificate) (acme.RenewalWindow, error) {
			return acme.RenewalWindow{Start: c.NotBefore.Add(-time.Hour), End: c.NotBefore}, nil
		}
		for range 3 {
			s.start("a", dir, nil)
			advanceTime(time.Minute)
			s.stop("a")
		}
		require.Len(t, s.issuer.receivedOrders(), 1)
		s.start("a", dir, nil).RetryFailedOrders()
		advanceTime(time.Minute)
		require.Len(t, s.issuer.receivedOrders(), 2)
	})
}

// The issuer's Retry-After survives a restart and an operator's retry.
func TestRetryAfter(t *testing.T) {
	t.Parallel()
	for status, header := range map[int]string{http.StatusTooManyRequests: "300", http.StatusServiceUnavailable: "Sat, 01 Jan 2000 00:05:00 GMT"} {
		synctest.Test(t, func(t *testing.T) {
			s, dir := newGatewayGroup(t), t.TempDir()
			s.issuer.failWith(fmt.Errorf("order: %w", &protocol.Error{StatusCode: status, Header: http.Header{"Retry-After": {header}}}))
			s.start("a", dir, nil)
			advanceTime(time.Second)
			s.stop("a")
			s.start("b", dir, nil).RetryFailedOrders()
			advanceTime(298 * time.Second)
			require.Len(t, s.issuer.receivedOrders(), 1)
			advanceTime(2 * time.Second)
			require.Len(t, s.issuer.receivedOrders(), 2)
		})
	}
}
