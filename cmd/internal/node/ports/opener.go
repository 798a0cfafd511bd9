package ports

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"syscall"

	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/loader"
	"holon/modules/runtime/kernel"
)

// Opener opens the ports of a node.
type Opener struct {
	Settings *settings.Settings
	// Sockets are the sockets from the service manager. They take precedence over the addresses in the settings.
	Sockets InheritedSockets
	// Ports records the address of each port that has opened.
	Ports *kernel.Ports
	// Fail stops the node with an error.
	Fail func(error)
	Log  *slog.Logger
}

// FailureHandler returns the function to call if the named port stops serving unexpectedly. That function stops the node, which would
// otherwise appear healthy without the port.
func (o *Opener) FailureHandler(name string) func(error) {
	return func(err error) { o.Fail(fmt.Errorf("the %s port failed: %w", name, err)) }
}

// inheritOrListen returns the inherited sockets of the named port. If there are none, it opens addr.
func (o *Opener) inheritOrListen(ctx context.Context, name, addr string) ([]net.Listener, error) {
	all := o.Sockets.takeForPort(name)
	if len(all) == 0 {
		ln, err := o.OpenPort(ctx, name, addr)
		if err != nil {
			return nil, err
		}
		return []net.Listener{ln}, nil
	}
	if origin := o.Settings.Origin(name + ".addr"); origin.Layer != loader.FromDefault && addr != all[0].Addr().String() {
		o.Log.Warn("a setting is not used, because the service manager passed a socket (LISTEN_FDS)", "setting", name+".addr", "from", origin.String(),
			"socket", all[0].Addr().String())
	}
	for i, ln := range all {
		o.Ports.Set(addressKey(name, i), ln.Addr())
	}
	return all, nil
}

// OpenPort opens the named port at addr, and records its address in o.Ports. If a default port is in use, it takes the next free port.
// Errors name the port's setting, such as http.addr.
func (o *Opener) OpenPort(ctx context.Context, name, addr string) (ln net.Listener, err error) {
	key := name + ".addr"
	err = BindToFreePort(o.Settings, o.Log, key, addr, func(at string) (taken bool, err error) {
		if ln, err = new(net.ListenConfig).Listen(ctx, "tcp", at); err != nil && !errors.Is(err, syscall.EADDRINUSE) {
			return false, &exit.Error{Code: exit.Config, Text: fmt.Sprintf("cannot listen on %s (%s from %s): %v", at, key, o.Settings.Origin(key), err),
				Next: "give another address with " + flagName(key)}
		}
		return err != nil, err
	})
	if err != nil {
		return nil, err
	}
	o.Ports.Set(name, ln.Addr())
	return ln, nil
}

// addressKey returns the key in kernel.Ports for a port's i-th address: "http" for the first, then "http#2" and so on.
func addressKey(name string, i int) string {
	if i == 0 {
		return name
	}
	return fmt.Sprintf("%s#%d", name, i+1)
}

// AddressesOfPort returns all addresses of the named port from addrs. A port has several if the service manager passed several sockets for
// it.
func AddressesOfPort(addrs map[string]string, name string) (all []string) {
	for {
		at, ok := addrs[addressKey(name, len(all))]
		if !ok {
			return all
		}
		all = append(all, at)
	}
}
