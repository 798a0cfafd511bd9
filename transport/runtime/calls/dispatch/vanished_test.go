package dispatch_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/peers/wire"
)

// severedConn drops all writes once cut is set, like a connection to a machine that has vanished.
type severedConn struct {
	net.Conn
	cut *atomic.Bool
}

func (s severedConn) Write(b []byte) (int, error) {
	if s.cut.Load() {
		return len(b), nil
	}
	return s.Conn.Write(b)
}

// TestCallToAVanishedNodeGoesElsewhere checks that a call is retried before its deadline, if discovery has dropped its instance and
// the instance is silent. The call keeps waiting if the instance responds to pings, or if the call must not run twice.
func TestCallToAVanishedNodeGoesElsewhere(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		method contract.Method[onceRequest, greetReply]
		silent bool
		want   string
	}{"silent": {idempotentMethod, true, "successor"}, "only slow": {idempotentMethod, false, "first"}, "not repeatable": {unsafeMethod, true, "first"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first, successor := newOwner(t, "first~b"), newOwner(t, "successor~b")
			begun := make(chan struct{})
			for o, handler := range map[*owner]func(context.Context, onceRequest) (greetReply, error){
				successor: func(context.Context, onceRequest) (greetReply, error) { return greetReply{Text: "successor"}, nil },
				first: func(ctx context.Context, _ onceRequest) (greetReply, error) {
					close(begun)
					select {
					case <-time.After(2500 * time.Millisecond): // longer than a suspected peer may be silent
					case <-ctx.Done():
					}
					return greetReply{Text: "first"}, nil
				},
			} {
				require.NoError(t, o.Register(hello2, rpc.Handle(greet, unreachableHandler(t)), rpc.Handle(idempotentMethod, handler), rpc.Handle(unsafeMethod, handler)))
				o.Serve("hello")
			}
			var cut atomic.Bool
			dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, network, addr)
				if err == nil && addr == first.ln.Addr().String() {
					conn = severedConn{conn, &cut}
				}
				return conn, err
			}
			d := &discovery{instances: []string{first.instance()}}
			call := rpc.Bind(newCallerWithDialer(t, dial, "caller", allContracts, d, func(*wire.Conn) {}).For(contract.Gateway), c.method)
			replies := make(chan greetReply, 1)
			go func() {
				reply, _ := call(t.Context(), onceRequest{}) // after an error the reply is empty
				replies <- reply
			}()
			<-begun
			cut.Store(c.silent)
			d.set(successor.instance())
			require.Equal(t, c.want, (<-replies).Text)
		})
	}
}
