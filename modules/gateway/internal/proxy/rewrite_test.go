package proxy

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDefaultPortsAreLeftOutOfHost(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{"http://a:80": "a", "https://a:443": "a", "https://a:80": "a:80", "http://[::1]:80": "[::1]", "http://a:8080": "a:8080"} {
		at, err := url.Parse(address)
		require.NoError(t, err)
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Host = ""
		require.Equal(t, want, withUpstreamURL(r, at).Host)
	}
}
