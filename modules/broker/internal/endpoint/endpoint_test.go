package endpoint_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/broker"
	"holon/modules/broker/internal/endpoint"
)

// This test calls the address checks directly, and opens no connection.
func TestWebhookAddressGuards(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{
		"169.254.1.1:80": "link-local", "[::ffff:169.254.1.1]:80": "link-local", "[fe80::1%eth0]:443": "link-local",
		"224.0.0.1:80": "multicast", "[ff02::1]:80": "multicast", "0.0.0.0:80": "unspecified", "[::]:80": "unspecified",
		"[fd00:ec2::254]:80": "metadata service",
	} {
		require.ErrorContains(t, endpoint.CheckAddress("tcp", address, nil), want)
		_, err := endpoint.ParseURL("url", "https://"+strings.ReplaceAll(address, "%", "%25"), broker.TLS{}, true)
		require.ErrorContains(t, err, want)
	}
	for _, address := range []string{"127.0.0.1:80", "[::1]:80", "10.0.0.1:443", "192.0.2.1:443", "[fd00::1]:443"} {
		require.NoError(t, endpoint.CheckAddress("tcp", address, nil))
	}
	for url, insecure := range map[string]bool{"http://localhost/": false, "http://[::1]:1": false, "https://a.invalid": false, "http://a.invalid": true} {
		_, err := endpoint.ParseURL("url", url, broker.TLS{}, insecure)
		require.NoError(t, err, url)
	}
	require.Nil(t, endpoint.NewTransport(nil, 1, false).Proxy)
	require.NotNil(t, endpoint.NewTransport(nil, 1, true).Proxy)
}
