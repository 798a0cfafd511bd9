package dispatch_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
)

// newPeerAuths returns a PeerAuth for each module, with a certificate for only that module.
func newPeerAuths(t testing.TB, modules ...string) map[string]*trust.PeerAuth {
	t.Helper()
	a, err := trust.NewAuthority("test")
	require.NoError(t, err)
	auths := make(map[string]*trust.PeerAuth)
	for _, m := range modules {
		auths[m], err = trust.NewPeerAuth(trust.Issued(a, trust.Subject{Node: m, Modules: []string{m}}), false)
		require.NoError(t, err)
	}
	return auths
}

// newAuthenticatedCaller returns a node that calls o with its certificate.
func newAuthenticatedCaller(t testing.TB, auths map[string]*trust.PeerAuth, module string, o *owner) *node {
	t.Helper()
	dial := auths[module].Dial(new(net.Dialer).DialContext)
	return newCallerWithDialer(t, dial, module, allContracts, &discovery{instances: []string{o.instance()}}, func(*wire.Conn) {})
}

// TestPrincipalsAreProved checks that the middle node may call for the user of the call that it serves, and for no other user.
func TestPrincipalsAreProved(t *testing.T) {
	t.Parallel()
	auths := newPeerAuths(t, "gateway", "hello", "strings")
	end := serveNodeWithAuth(t, auths["strings"], "strings~b", newNode(t, false))
	require.NoError(t, end.Register(lastModule, rpc.Handle(last, func(ctx context.Context, _ greetRequest) (greetReply, error) {
		who := contract.PrincipalOf(ctx)
		return greetReply{Text: fmt.Sprint(who.Subject, who.Roles)}, nil
	})))
	end.Serve("strings")
	middle := serveNodeWithAuth(t, auths["hello"], "hello~b", newAuthenticatedCaller(t, auths, "hello", end))
	callNext := rpc.Bind(middle.For("hello"), last)
	require.NoError(t, middle.Register(hello, rpc.Handle(greet, func(ctx context.Context, req greetRequest) (greetReply, error) {
		who := contract.PrincipalOf(ctx)
		who.Roles = append(who.Roles, req.Tags...)
		return callNext(contract.WithPrincipal(context.Background(), who), req) // like work that continues after its request
	})))
	middle.Serve("hello")
	call := rpc.Bind(newAuthenticatedCaller(t, auths, "gateway", middle).For(contract.Gateway), greet)
	ctx := contract.WithPrincipal(t.Context(), contract.Principal{Subject: "u1", Roles: []string{"clerk"}})
	proofs := func() (counts [3]int) {
		for i, proof := range []string{"signed", "unsigned", "refused"} {
			counts[i] = end.metricValue(t, "holon_call_principals_total", map[string]string{"proof": proof})
		}
		return counts
	}

	reply, err := call(ctx, greetRequest{})
	require.NoError(t, err)
	require.Equal(t, "u1[clerk]", reply.Text)
	require.Equal(t, [3]int{1, 0, 0}, proofs())
	for range 2 {
		_, err = call(ctx, greetRequest{Tags: []string{"admin"}})
		require.ErrorIs(t, err, &status.Error{Code: status.PermissionDenied, Reason: "principal_unproved"})
		require.ErrorContains(t, err, "node hello may not call strings.last for user u1: the signature of gateway gateway is not valid")
	}
	require.Equal(t, [3]int{1, 0, 2}, proofs())
	require.Len(t, end.logLines(t), 1, "now and then is enough")
	_, err = call(t.Context(), greetRequest{})
	require.NoError(t, err)
	require.Equal(t, [3]int{1, 0, 2}, proofs(), "nobody needs no proof")
}

// BenchmarkPrincipals makes calls for a user between nodes with certificates: without a signature, from a gateway that signs, and from
// a node that passes the signature on.
func BenchmarkPrincipals(b *testing.B) {
	auths := newPeerAuths(b, "gateway", "hello", "strings")
	method := contract.Method[benchGet, benchUser]{Name: "strings.get", Callers: []contract.Caller{"hello", contract.Gateway}}
	end := serveNodeWithAuth(b, auths["strings"], "strings~b", newNode(b, false))
	require.NoError(b, end.Register(contract.Contract{Module: "strings", Methods: []contract.Described{method}},
		rpc.Handle(method, func(_ context.Context, r benchGet) (benchUser, error) { return benchUser{ID: r.ID}, nil })))
	end.Serve("strings")
	who := contract.Principal{Subject: "0192f0c1-2345-7890-abcd-0123456789ab", Roles: []string{"user"}}
	ctx := benchContext(b)
	deadline, _ := ctx.Deadline()
	for _, c := range []struct {
		name, caller string
		who          contract.Principal
	}{
		{"unsigned", "hello", who}, {"gateway", "gateway", who}, {"passed", "hello", who.WithSignature(auths["gateway"].Vouch(who, deadline))},
	} {
		get := rpc.Bind(newAuthenticatedCaller(b, auths, c.caller, end).For(contract.Caller(c.caller)), method)
		ctx := contract.WithPrincipal(ctx, c.who)
		for _, callers := range []int{1, 64} {
			b.Run(fmt.Sprintf("%s/%d", c.name, callers), func(b *testing.B) {
				b.ReportAllocs()
				before := cpuTime(b)
				var all sync.WaitGroup
				for i := range callers {
					all.Go(func() {
						for n := i; n < b.N; n += callers {
							if _, err := get(ctx, benchGet{ID: "u1"}); err != nil {
								b.Error(err)
								return
							}
						}
					})
				}
				all.Wait()
				b.ReportMetric(float64((cpuTime(b)-before).Nanoseconds())/1e3/float64(b.N), "cpu-µs/op")
			})
		}
	}
}

// cpuTime returns the CPU time of this process, which includes both sides of all calls.
func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
