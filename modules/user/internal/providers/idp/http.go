package idp

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"time"
)

const (
	// timeout limits all requests of one step together. It is below the gateway's default timeout, so that the user learns the reason.
	timeout          = 8 * time.Second
	maxResponseBytes = 1 << 20
)

// NewTransport returns the transport for requests to providers. If roots is nil, it trusts the system's authorities. It keeps no
// connections, because sign-ins are rare, so there is nothing to close.
func NewTransport(roots *x509.CertPool) http.RoundTripper {
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true,
		MaxResponseHeaderBytes: maxResponseBytes,
	}
}

// newHTTPClient returns a client that follows no redirect, because one could take the client secret to another host.
func newHTTPClient(transport http.RoundTripper) *http.Client {
	return &http.Client{
		Transport:     limitedTransport{transport},
		Timeout:       timeout, // go-oidc fetches keys without the deadline of the call
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// limitedTransport limits the bodies of responses, which go-oidc reads whole.
type limitedTransport struct{ http.RoundTripper }

func (t limitedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.RoundTripper.RoundTrip(r)
	if err == nil {
		response.Body = http.MaxBytesReader(nil, response.Body, maxResponseBytes)
	}
	return response, err
}

// isProtected reports whether nobody on the network can read the requests to a URL.
func isProtected(u *url.URL) bool {
	address, _ := netip.ParseAddr(u.Hostname()) // a name gives the zero address
	isLoopback := u.Hostname() == "localhost" || address.IsLoopback()
	return (u.Scheme == "https" && u.Hostname() != "") || (u.Scheme == "http" && isLoopback)
}

// checkEndpoints checks the URLs of a discovery document. Only an issuer that uses http itself may name an endpoint with http.
func checkEndpoints(issuer string, endpoints ...string) error {
	issuerURL, err := url.Parse(issuer)
	if err != nil {
		return err
	}
	for _, endpoint := range endpoints {
		u, err := url.Parse(endpoint)
		if err != nil || !isProtected(u) || (u.Scheme == "http" && issuerURL.Scheme != "http") {
			return fmt.Errorf("the endpoint %q is no https URL", endpoint)
		}
	}
	return nil
}
