package systemtest

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/credentials"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/peers/wire"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// callingPeer is a process that calls a node, with the subject of its certificate.
type callingPeer struct {
	from string
	trust.Subject
	// trustedAsLocal is true for a process without a certificate that runs as the node's user.
	trustedAsLocal bool
	dial           trust.DialFunc
}

// mayCall is the expected rule: the method allows the caller, and the peer can prove that it is that caller.
func (a callingPeer) mayCall(m contract.Info, c contract.Caller) bool {
	speaks := slices.Contains(a.Modules, string(c)) || c == contract.Node && (a.Operator || m.OpenToAllNodes)
	return m.Allows(c) && (a.trustedAsLocal || speaks)
}

// TestCallPermissionsInAllPlacements checks that each method allows the same callers in one process, from another process and from
// another machine. It calls as every module, as an operator and as nobody. The request bodies are malformed, so an allowed caller gets
// that error and nothing is executed.
func TestCallPermissionsInAllPlacements(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	callers := []contract.Caller{contract.Node, "", "stranger"}
	var methods []contract.Info
	for _, c := range admin.AllContracts(testedProgram) {
		callers = append(callers, contract.Caller(c.Module))
		methods = append(methods, c.Infos()...)
	}
	for _, c := range callers {
		asked := callInProcess(t, c)
		for _, m := range methods {
			refused, has := asked[m.Name]
			if !has { // a method that only instances of one module call on each other has no client
				require.Equal(t, []contract.Caller{contract.Caller(m.Module())}, m.Callers, "%s is on no client", m.Name)
				continue
			}
			require.Equal(t, !m.Allows(c), refused, "%q asks for %s in the same process", c, m.Name)
		}
	}

	dir := t.TempDir()
	node := start(t, dir)
	for _, a := range callingPeers(t, dir) {
		conn := a.connect(t, node.RPCAddr())
		for _, c := range callers {
			for _, m := range methods {
				err := conn.Call(t.Context(), &wire.Request{Method: m.Name, Caller: string(c), Body: []byte{0xff}}, func([]byte) error { return nil })
				want := status.PermissionDenied
				if a.mayCall(m, c) {
					want = status.Malformed
				}
				require.Equal(t, want.String(), status.CodeOf(err).String(), "%q asks for %s from %s: %v", c, m.Name, a.from, err)
			}
		}
		require.NoError(t, conn.Close())
	}
	node.Stop()
}

// callInProcess calls every method of every client as caller c, and reports which methods refuse it. The context is cancelled, so
// nothing is executed.
func callInProcess(t *testing.T, c contract.Caller) (refused map[string]bool) {
	t.Helper()
	d, err := dispatch.New(dispatch.Params{Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
	require.NoError(t, err)
	link, left := d.For(c), cancelledContext(t)
	refused = make(map[string]bool)
	note := func(journal *callctx.Journal) {
		calls, _ := journal.Calls()
		require.Len(t, calls, 1)
		refused[calls[0].Method] = calls[0].Code == "caller_not_allowed"
	}
	for _, m := range testedProgram.Modules {
		if m.Client == nil {
			continue
		}
		client := reflect.ValueOf(m.Client).Call([]reflect.Value{reflect.ValueOf(link)})[0].Elem()
		for i := range client.NumMethod() {
			ctx, journal := callctx.WithJournal(left, time.Now())
			args := []reflect.Value{reflect.ValueOf(ctx)}
			for in := 1; in < client.Method(i).Type().NumIn(); in++ {
				args = append(args, reflect.Zero(client.Method(i).Type().In(in)))
			}
			client.Method(i).Call(args)
			note(journal)
		}
	}
	others := admin.NewPeerClient(link)
	for _, ask := range []func(context.Context){
		func(ctx context.Context) { _, _ = others.Status(ctx, "", admin.StatusRequest{}) },
		func(ctx context.Context) { _, _ = others.Counters(ctx, "", admin.CountersRequest{}) },
		func(ctx context.Context) { _, _ = others.ForwardRead(ctx, "", admin.ForwardedRequest{}) },
		func(ctx context.Context) { _, _ = others.ForwardCommand(ctx, "", admin.ForwardedRequest{}) },
		func(ctx context.Context) { _, _ = others.Drain(ctx, "", admin.DrainRequest{}) },
		func(ctx context.Context) { _, _ = others.Undrain(ctx, "", admin.UndrainRequest{}) },
	} {
		ctx, journal := callctx.WithJournal(left, time.Now())
		ask(ctx)
		note(journal)
	}
	return refused
}

func cancelledContext(t *testing.T) context.Context {
	t.Helper()
	ctx, leave := context.WithCancel(t.Context())
	leave()
	return ctx
}

// callingPeers returns a peer for each module and each kind of credentials.
func callingPeers(t *testing.T, dataDir string) []callingPeer {
	t.Helper()
	authority, err := credentials.ReadAuthority(dataDir)
	require.NoError(t, err)
	var here, elsewhere net.Dialer
	var out []callingPeer
	if runtime.GOOS == "linux" { // other systems do not report a connection's user, and have only one loopback address
		out = []callingPeer{{from: "a process without a certificate", trustedAsLocal: true, dial: here.DialContext}}
		elsewhere.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}
	}
	add := func(from string, s trust.Source, d *net.Dialer) {
		b, err := s.Bundle()
		require.NoError(t, err)
		auth, err := trust.NewPeerAuth(s, false)
		require.NoError(t, err)
		out = append(out, callingPeer{from: from + " with " + b.Modules[0], Subject: b.Subject, dial: auth.Dial(d.DialContext)})
	}
	for _, name := range testedProgram.ModuleNames() {
		add("a process of the data dir", trust.Issued(authority, trust.Subject{Node: name, Modules: []string{name}, Operator: true}), &here)
		for from, flag := range map[string]string{"another machine": "--operator=false", "another machine that commands": "--operator"} {
			bundles := t.TempDir()
			runCLIInDir(t, dataDir, exit.OK, "cluster", "bundle", name+"="+name, "--to", bundles, flag)
			source, err := trust.File(filepath.Join(bundles, name+".pem"), slog.New(slog.DiscardHandler))
			require.NoError(t, err)
			add(from, source, &elsewhere)
		}
	}
	return out
}

func (a callingPeer) connect(t *testing.T, addr string) *wire.Conn {
	t.Helper()
	metrics, err := wire.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	conn, err := wire.Dial(t.Context(), wire.DialParams{
		Addr: addr, Dial: a.dial, Hello: func() wire.Hello { return wire.Hello{Node: a.Node, Boot: "boot"} },
		Limits: wire.DefaultLimits(), Log: slog.New(slog.DiscardHandler), Metrics: metrics,
	})
	require.NoError(t, err, "from %s", a.from)
	return conn
}
