package trust_test

import (
	"bytes"
	"errors"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/trust"
)

func TestSealedPackets(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	one, two := newPeerAuth(t, trust.Issued(a, admin), false), newPeerAuth(t, trust.Issued(a, order), false)
	other := newPeerAuth(t, trust.Issued(authority(t, "shop"), order), false)
	far := &net.UDPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 7946}
	packet := []byte("node b is gone")
	sealed, ok := one.Seal(packet, two.Key())
	require.True(t, ok)
	require.Len(t, sealed, len(packet)+trust.SealOverhead)
	require.False(t, bytes.Contains(sealed, packet))
	require.Equal(t, one.Key(), two.Key())
	opened, err := two.Open(sealed, far)
	require.NoError(t, err)
	require.Equal(t, packet, opened)

	_, err = other.Open(sealed, far)
	require.ErrorContains(t, err, "which this node does not have")
	for i := range sealed {
		changed := bytes.Clone(sealed)
		changed[i] ^= 1
		_, err := two.Open(changed, far)
		require.Error(t, err, "byte %d", i)
		_, err = two.Open(sealed[:i], far)
		require.Error(t, err, "%d bytes", i)
	}
	_, err = two.Open(packet, far)
	require.ErrorContains(t, err, "a packet that is not sealed: a process on another machine needs a certificate")
	_, err = newPeerAuth(t, trust.Issued(a, admin), true).Open(packet, far)
	require.NoError(t, err)
}

// TestPlainPackets checks that unsealed packets are accepted from the same machine and the same user.
func TestPlainPackets(t *testing.T) {
	t.Parallel()
	d := newPeerAuth(t, trust.Issued(authority(t, "shop"), admin), false)
	for _, bind := range []string{"127.0.0.1:0", "0.0.0.0:0"} {
		socket, err := net.ListenPacket("udp4", bind)
		require.NoError(t, err)
		from := &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: socket.LocalAddr().(*net.UDPAddr).Port}
		_, err = d.Open([]byte("ping"), from)
		require.NoError(t, err)
		require.NoError(t, socket.Close())
		_, err = d.Open([]byte("ping"), from)
		require.ErrorContains(t, err, "its socket cannot be seen in /proc/net/udp")
	}
	socket, err := net.ListenPacket("udp4", "0.0.0.0:0")
	require.NoError(t, err)
	defer socket.Close()
	_, err = d.Open([]byte("ping"), &net.UDPAddr{IP: net.IPv6loopback, Port: socket.LocalAddr().(*net.UDPAddr).Port})
	require.ErrorContains(t, err, "its socket cannot be seen", "another user may have the same port on IPv6")
	_, err = d.OwnedBy(errors.New("it belongs to user 7")).Open([]byte("ping"), &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1})
	require.ErrorContains(t, err, "it belongs to user 7")
}
