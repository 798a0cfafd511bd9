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
	"holon/configs"
	"holon/modules"
)

// Opener opens the ports of a node.
type Opener struct {
	Settings *settings.Settings
	// Sockets were passed by the service manager, and are used instead of the addresses in the settings.
	Sockets Sockets
	// Ports gets the address of each port that opens.
	Ports *modules.Ports
	// Fail stops the node.
	Fail func(error)
	Log  *slog.Logger
}

// FailureHandler stops a node whose port has stopped serving by itself: half a node only looks alive.
func (o *Opener) FailureHandler(name string) func(error) {
	return func(err error) { o.Fail(fmt.Errorf("the %s port failed: %w", name, err)) }
}

// listeners takes the sockets that were handed over for a port, or opens the address of its setting.
func (o *Opener) listeners(ctx context.Context, name, addr string) ([]net.Listener, error) {
	all := o.Sockets.take(name)
	if len(all) == 0 {
		ln, err := o.OpenPort(ctx, name, addr)
		if err != nil {
			return nil, err
		}
		return []net.Listener{ln}, nil
	}
	if origin := o.Settings.Origin(name + ".addr"); origin.Layer != configs.FromDefault && addr != all[0].Addr().String() {
		o.Log.Warn("a setting is not used, because the service manager passed a socket (LISTEN_FDS)", "setting", name+".addr", "from", origin.String(),
			"socket", all[0].Addr().String())
	}
	for i, ln := range all {
		o.Ports.Set(addressKey(name, i), ln.Addr())
	}
	return all, nil
}

// OpenPort opens the address of a port's setting.
func (o *Opener) OpenPort(ctx context.Context, name, addr string) (ln net.Listener, err error) {
	key := name + ".addr"
	err = TryPorts(o.Settings, o.Log, key, addr, func(at string) (taken bool, err error) {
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

// addressKey is the name of a port's address: the first has the port's own.
func addressKey(name string, i int) string {
	if i == 0 {
		return name
	}
	return fmt.Sprintf("%s#%d", name, i+1)
}

// Addresses are those of one port, of which service managers hand over several.
func Addresses(addrs map[string]string, name string) (all []string) {
	for {
		at, ok := addrs[addressKey(name, len(all))]
		if !ok {
			return all
		}
		all = append(all, at)
	}
}
