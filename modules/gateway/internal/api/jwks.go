package api

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// maxKeySetSize limits the bytes read from an issuer's response. It is one more than package auth accepts, so that auth detects an
// oversized key set.
const maxKeySetSize = 64<<10 + 1

// NewJWKSFetcher returns a function that downloads the key set of an external issuer. It follows no redirects, because the operator
// trusts only the configured URL. Roots are the trusted certificate authorities; nil means those of the system.
func NewJWKSFetcher(roots *x509.CertPool) func(ctx context.Context, url string) ([]byte, error) {
	dialer := net.Dialer{Timeout: 3 * time.Second}
	client := &http.Client{
		Transport: &http.Transport{DialContext: dialer.DialContext, TLSHandshakeTimeout: 3 * time.Second, DisableKeepAlives: true,
			TLSClientConfig:        &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
			MaxResponseHeaderBytes: 16 << 10, Proxy: http.ProxyFromEnvironment},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       10 * time.Second,
	}
	return func(ctx context.Context, url string) ([]byte, error) {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return nil, err
		}
		r.Header.Set("Accept", "application/jwk-set+json, application/json")
		resp, err := client.Do(r)
		if err != nil {
			return nil, err
		}
		defer func() { _ = resp.Body.Close() }() // closing a response body cannot lose data
		if resp.StatusCode != http.StatusOK {
			return nil, fmt.Errorf("%s responded with %s", url, resp.Status)
		}
		return io.ReadAll(io.LimitReader(resp.Body, maxKeySetSize))
	}
}
