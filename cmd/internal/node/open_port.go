package node

import (
	"context"
	"fmt"
	"net"

	"holon/configs"
)

// listenFor takes the sockets that were handed over for a port, or opens the address of its setting.
func (n *node) listenFor(ctx context.Context, what, addr string) ([]net.Listener, error) {
	all := n.in.Sockets.take(what)
	if len(all) == 0 {
		ln, err := n.openPort(ctx, what, addr)
		if err != nil {
			return nil, err
		}
		return []net.Listener{ln}, nil
	}
	if origin := n.in.Settings.Origin(what + ".addr"); origin.Layer != configs.FromDefault {
		n.in.Log.Warn("a setting is not used, because the service manager passed a socket (LISTEN_FDS)", "setting", what+".addr", "from", origin.String(),
			"socket", all[0].Addr().String())
	}
	for i, ln := range all {
		n.in.Node.Ports.Set(numbered(what, i), ln.Addr())
	}
	return all, nil
}

// openPort opens the address of a port's setting.
func (n *node) openPort(ctx context.Context, what, addr string) (net.Listener, error) {
	ln, err := listen(ctx, n.in.Settings, n.in.Log, what+".addr", addr)
	if err != nil {
		return nil, err
	}
	n.in.Node.Ports.Set(what, ln.Addr())
	return ln, nil
}

// numbered is the name of a port's address: the first has the port's own.
func numbered(what string, i int) string {
	if i == 0 {
		return what
	}
	return fmt.Sprintf("%s#%d", what, i+1)
}
