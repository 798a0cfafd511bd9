package gossipnet

import (
	"io"
	"log"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/stretchr/testify/require"
)

// The transport has no credentials, so any use of them would panic.
func TestLateProbeUsesNoCredentials(t *testing.T) {
	t.Parallel()
	base, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{"127.0.0.1"}, Logger: log.New(io.Discard, "", 0)})
	require.NoError(t, err)
	transport := NewAuthTransport(NewTransport(t.Context(), base), nil, nil, nil)
	require.NoError(t, transport.Shutdown())

	_, err = transport.WriteTo([]byte("ping"), "127.0.0.1:1")
	require.ErrorIs(t, err, net.ErrClosed)
	_, err = transport.DialTimeout("127.0.0.1:1", time.Second)
	require.ErrorIs(t, err, net.ErrClosed)
}
