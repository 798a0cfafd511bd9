package rpc

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"sync"
	"testing"

	"github.com/go-kit/kit/sd"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/peers/wire"
)

var (
	getUserMethod = contract.Method[getRequest, user]{Name: "user.get", Idempotent: true, Callers: []contract.Caller{contract.Gateway}}

	userContract = contract.Contract{Module: "user", Major: 1, Methods: []contract.Described{getUserMethod}}

	discardLog = slog.New(slog.DiscardHandler)
)

// authorityVariable names the environment variable that passes the certificate authority to the server process.
const authorityVariable = "HOLON_PEERS_AUTHORITY"

// sharedAuthority returns the certificate authority. The test process creates it, and the server processes read it from the
// environment.
var sharedAuthority = sync.OnceValues(func() (*trust.Authority, error) {
	if text := os.Getenv(authorityVariable); text != "" {
		return trust.ParseAuthority([]byte(text))
	}
	a, err := trust.NewAuthority("peers")
	if err != nil {
		return nil, err
	}
	text, err := a.Encode()
	return a, errors.Join(err, os.Setenv(authorityVariable, string(text)))
})

// newPeerAuth returns the mutual TLS authentication for a node that runs one module.
func newPeerAuth(node, module string) (*trust.PeerAuth, error) {
	a, err := sharedAuthority()
	if err != nil {
		return nil, err
	}
	return trust.NewPeerAuth(trust.Issued(a, trust.Subject{Node: node, Modules: []string{module}}), false)
}

func serveHolon(ln net.Listener) error { return serveNode(ln, nil) }

func dialHolon(b testing.TB, addr string) (func(context.Context, string) error, func()) {
	return dialNode(b, addr, new(net.Dialer).DialContext)
}

// serveHolonMTLS serves with mutual TLS, as nodes of a cluster do.
func serveHolonMTLS(ln net.Listener) error {
	d, err := newPeerAuth("server", "user")
	if err != nil {
		return err
	}
	return serveNode(ln, d.Accept)
}

func dialHolonMTLS(b testing.TB, addr string) (func(context.Context, string) error, func()) {
	d, err := newPeerAuth("client", "gateway")
	require.NoError(b, err)
	return dialNode(b, addr, d.Dial(new(net.Dialer).DialContext))
}

func serveNode(ln net.Listener, secure func(net.Conn) (net.Conn, error)) error {
	registry := prometheus.NewRegistry()
	d, err := dispatch.New(dispatch.Params{Log: discardLog, Metrics: registry})
	if err != nil {
		return err
	}
	if err := d.Register(userContract, rpc.Handle(getUserMethod, func(_ context.Context, r getRequest) (user, error) {
		u := testUser
		u.ID = r.ID
		return u, nil
	})); err != nil {
		return err
	}
	d.Serve("user")
	m, err := wire.NewMetrics(registry)
	if err != nil {
		return err
	}
	s, err := wire.NewServer(wire.ServerParams{
		Handler: d.HandleRequest, Secure: secure, Limits: wire.DefaultLimits(), Log: discardLog, Metrics: m,
		Hello: func() wire.Hello {
			return wire.Hello{Node: "server", Boot: "boot", Modules: d.Offered([]contract.Contract{userContract})}
		},
	})
	if err != nil {
		return err
	}
	died := make(chan error, 1)
	s.Start(ln, func(err error) { died <- err })
	return errors.Join(<-died, s.Close())
}

func dialNode(b testing.TB, addr string, dial trust.DialFunc) (func(context.Context, string) error, func()) {
	registry := prometheus.NewRegistry()
	m, err := wire.NewMetrics(registry)
	require.NoError(b, err)
	remote, err := dispatch.NewRemote(dispatch.RemoteParams{
		Self: "client~boot", Modules: []contract.Contract{userContract}, Log: discardLog, Metrics: registry,
		Instancer: func(string) sd.Instancer {
			return sd.FixedInstancer{balance.Instance{ID: "server~boot", Addr: addr}.String()}
		},
		Dial: func(ctx context.Context, in balance.Instance) (*wire.Conn, error) {
			return wire.Dial(ctx, wire.DialParams{
				Addr: in.Addr, Expect: wire.Expect{Node: in.Node(), Boot: in.Boot()}, Dial: dial,
				Hello:  func() wire.Hello { return wire.Hello{Node: "client", Boot: "boot"} },
				Limits: wire.DefaultLimits(), Log: discardLog, Metrics: m,
			})
		},
	})
	require.NoError(b, err)
	dispatcher, err := dispatch.New(dispatch.Params{Log: discardLog, Metrics: registry, Remote: remote})
	require.NoError(b, err)
	remote.Start()
	getUser := rpc.Bind(dispatcher.For(contract.Gateway), getUserMethod)
	return func(ctx context.Context, id string) error {
		u, err := getUser(ctx, getRequest{ID: id})
		if err != nil {
			return err
		}
		return validateUser(u.ID, u.Name, u.Email, u.CreatedAt, u.UpdatedAt, u.OrderTotals)
	}, remote.Stop
}
