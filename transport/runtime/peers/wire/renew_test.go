package wire_test

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/wire"
)

func TestRenewCompletesCallsInFlight(t *testing.T) {
	t.Parallel()
	var ran atomic.Int64
	h := start(t, func(context.Context, *wire.Request, *bytes.Buffer) error {
		ran.Add(1)
		return nil
	})
	var answered atomic.Int64
	for range 5 {
		c, _ := dial(t, h.addr)
		before := answered.Load()
		var callers sync.WaitGroup
		for _, size := range []int{10, 10, 10, 150 << 10} {
			callers.Go(func() {
				_, err := callMethod(t.Context(), c, "a.b", make([]byte, size))
				for ; err == nil; _, err = callMethod(t.Context(), c, "a.b", make([]byte, size)) {
					answered.Add(1)
				}
				if _, unsent := errors.AsType[*wire.NotSentError](err); !unsent {
					t.Errorf("neither answered nor unsent: %v", err)
				}
			})
		}
		eventually(t, func() bool { return answered.Load() > before+20 }, "load")
		h.Renew()
		callers.Wait()
		<-c.Done()
		require.True(t, c.GoingAway())
		require.Equal(t, ran.Load(), answered.Load())
	}
}

func TestRenewReachesAPeerInItsHandshake(t *testing.T) {
	t.Parallel()
	var server atomic.Pointer[wire.Server]
	h := start(t, echo, func(p *wire.ServerParams) {
		p.Check = func(wire.Hello) error {
			server.Load().Renew()
			return nil
		}
	})
	server.Store(h.Server)
	c, _ := dial(t, h.addr)
	eventually(t, c.GoingAway, "the peer is asked to connect anew")
}
