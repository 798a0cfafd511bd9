package dispatch_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/rpc"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/status"
)

// TestCallsAreAddedToTheJournal checks that the journal has each call with its result, including refused calls.
func TestCallsAreAddedToTheJournal(t *testing.T) {
	t.Parallel()
	for _, strict := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, strict)
			call := n.serveGreet(t, func(ctx context.Context, req greetRequest) (greetReply, error) {
				<-time.After(time.Second)
				switch req.Name {
				case "nobody":
					return greetReply{}, status.New(status.NotFound, "no_such_name", "no")
				case "panic":
					panic("boom")
				case "late":
					return greetReply{}, context.DeadlineExceeded
				}
				return greetReply{}, nil
			})
			denied := rpc.Bind(n.For("user"), greet)
			ctx, j := callctx.WithJournal(t.Context(), time.Now())
			for _, name := range []string{"ada", "nobody", "panic", "late"} {
				_, _ = call(ctx, greetRequest{Name: name})
			}
			n.Withdraw("hello")
			_, _ = call(ctx, greetRequest{})
			_, _ = denied(ctx, greetRequest{})
			_, _ = call(callctx.WithinTransaction(ctx, 1), greetRequest{})
			over, cancel := context.WithCancel(ctx)
			cancel()
			_, _ = call(over, greetRequest{})
			calls, more := j.Calls()
			require.Zero(t, more)
			want := []callctx.Call{
				{Start: 0, Took: time.Second, Code: "ok"},
				{Start: time.Second, Took: time.Second, Code: "no_such_name"},
				{Start: 2 * time.Second, Took: time.Second, Code: "internal"},
				{Start: 3 * time.Second, Took: time.Second, Code: "deadline_exceeded"},
				{Start: 4 * time.Second, Code: "module_unavailable"},
				{Start: 4 * time.Second, Code: "caller_not_allowed"},
				{Start: 4 * time.Second, Code: "internal"},
				{Start: 4 * time.Second, Code: "canceled"},
			}
			for i := range want {
				want[i].Method, want[i].Place, want[i].Caller = "hello.greet", "local", "gateway"
			}
			want[5].Caller = "user"
			require.Equal(t, want, calls)
		})
	}
}
