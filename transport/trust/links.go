package trust

import (
	"context"
	"net"
)

// faultyLinks is what the Source of a node of holon chaos also implements. All connections and packets between nodes pass the door, so this
// is the one place to delay and cut them. The links lie below TLS, and have no say in who is trusted.
type faultyLinks interface {
	Connect(ctx context.Context, addr string, dial func() (net.Conn, error)) (net.Conn, error)
	Drops(from net.Addr) bool
}

// connect opens the connection below TLS.
func (d *PeerAuth) connect(ctx context.Context, dial DialFunc, network, addr string) (net.Conn, error) {
	if links, ok := d.source.(faultyLinks); ok {
		return links.Connect(ctx, addr, func() (net.Conn, error) { return dial(ctx, network, addr) })
	}
	return dial(ctx, network, addr)
}
