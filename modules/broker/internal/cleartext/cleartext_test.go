package cleartext_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/broker/internal/cleartext"
)

// A broker on loopback may advertise any address. This test calls the check of Kafka's dialer directly, and opens no connection.
func TestKafkaSendsNoPasswordToAnAdvertisedAddressWithoutTLS(t *testing.T) {
	t.Parallel()
	withPassword := cleartext.TLSPolicy{HasCredentials: true}
	require.False(t, withPassword.UseTLS("localhost:9092"))
	for _, advertised := range []string{"k.invalid:9092", "192.0.2.1:9092", "[2001:db8::1]:9092", "localhost.invalid:9092", "127.0.0.1.invalid:9092", ":9092", "localhost"} {
		require.ErrorContains(t, withPassword.CheckDial(advertised), advertised+" without TLS: set use_tls: true, or insecure: true")
		require.NoError(t, cleartext.TLSPolicy{HasCredentials: true, Insecure: true}.CheckDial(advertised))
		require.NoError(t, cleartext.TLSPolicy{}.CheckDial(advertised))
	}
	for _, advertised := range []string{"LocalHost:9092", "127.0.0.2:9092", "[::1]:9092"} {
		require.NoError(t, withPassword.CheckDial(advertised))
	}
}
