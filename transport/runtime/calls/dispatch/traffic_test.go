package dispatch_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/status"
)

func TestTraffic(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, n *node) {
		call := n.serveGreet(t, func(_ context.Context, r greetRequest) (greetReply, error) {
			switch r.Name {
			case "":
				return greetReply{}, status.New(status.Invalid, "", "no name")
			case "eve":
				return greetReply{}, status.New(status.Unavailable, "", "not now")
			}
			return greetReply{}, nil
		})
		require.Empty(t, n.Traffic(), "who was never asked is left out")
		for _, name := range []string{"ada", "", "eve", "ada"} {
			_, _ = call(t.Context(), greetRequest{Name: name}) // only the counters matter
		}
		_, err := rpc.Bind(n.For("order"), greet)(t.Context(), greetRequest{Name: "ada"})
		require.NoError(t, err)

		remote := n.place == "remote"
		all := n.Traffic()
		for i := range all {
			require.Positive(t, all[i].Took)
			all[i].Took = 0
		}
		require.Equal(t, []dispatch.Traffic{
			{Caller: contract.Gateway, Module: "hello", Remote: remote, Calls: 4, Failed: 1},
			{Caller: "order", Module: "hello", Remote: remote, Calls: 1},
		}, all)
		if remote {
			require.Equal(t, []dispatch.Load{{Module: "hello", Node: "owner", Calls: 5}}, n.Loads(), "an instance that refuses works")
		} else {
			require.Empty(t, n.Loads())
		}
	})
}

func TestWaitingCallsAreCounted(t *testing.T) {
	t.Parallel()
	n := newCaller(t, &discovery{})
	call := rpc.Bind(n.For(contract.Gateway), greet)
	ctx, end := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		var err error
		for ctx.Err() == nil { // each call waits only briefly
			_, err = call(t.Context(), greetRequest{})
		}
		ended <- err
	}()
	require.Eventually(t, func() bool {
		all := n.Traffic()
		return len(all) == 1 && all[0].Waiting == 1 && n.metricValue(t, "holon_calls_waiting", nil) == 1
	}, time.Minute, time.Millisecond)
	end()
	require.Equal(t, status.Unavailable, status.CodeOf(<-ended))
	require.Zero(t, n.Traffic()[0].Waiting)
	require.Positive(t, n.Traffic()[0].Failed)
}
