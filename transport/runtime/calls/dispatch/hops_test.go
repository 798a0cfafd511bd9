package dispatch_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
)

// last is the method that hello calls on behalf of its own caller.
var (
	last       = contract.Method[greetRequest, greetReply]{Name: "strings.last", Callers: []contract.Caller{"hello"}}
	lastModule = contract.Contract{Module: "strings", Methods: []contract.Described{last}}
)

// twoHops starts three nodes: a caller, the node of hello, and the node that hello calls. Each is connected only to the next.
func twoHops(t *testing.T, handler greetFunc) greetFunc {
	t.Helper()
	end := newOwner(t, "end~b")
	require.NoError(t, end.Register(lastModule, rpc.Handle(last, handler)))
	end.Serve("strings")
	middle := serveNode(t, "middle~b", newCaller(t, &discovery{instances: []string{end.instance()}}))
	ask := rpc.Bind(middle.For("hello"), last)
	require.NoError(t, middle.Register(hello, rpc.Handle(greet, func(ctx context.Context, req greetRequest) (greetReply, error) {
		return ask(ctx, req)
	})))
	middle.Serve("hello")
	return rpc.Bind(newCaller(t, &discovery{instances: []string{middle.instance()}}).For(contract.Gateway), greet)
}

// TestTwoHops checks that the principal, the deadline, a cancellation and an error pass through both hops.
func TestTwoHops(t *testing.T) {
	t.Parallel()
	t.Run("principal and deadline", func(t *testing.T) {
		t.Parallel()
		ctx, cancel := context.WithTimeout(contract.WithPrincipal(t.Context(), contract.Principal{Subject: "u1", Roles: []string{"admin"}}), time.Hour)
		defer cancel()
		call := twoHops(t, func(got context.Context, req greetRequest) (greetReply, error) {
			want, _ := ctx.Deadline()
			deadline, ok := got.Deadline()
			elapsed := time.Hour - time.Until(want) // each hop moves the deadline by the time in transit
			if !ok || deadline.After(want.Add(elapsed+time.Second)) || deadline.Before(want.Add(-time.Minute)) {
				t.Errorf("the deadline is %s and not %s", deadline, want)
			}
			return greetReply{Text: req.Name + " for " + contract.PrincipalOf(got).Subject}, nil
		})
		reply, err := call(ctx, greetRequest{Name: "hello"})
		require.NoError(t, err)
		require.Equal(t, "hello for u1", reply.Text)
	})
	t.Run("cancellation", func(t *testing.T) {
		t.Parallel()
		ctx, cancel := context.WithCancel(t.Context())
		seen := make(chan struct{})
		call := twoHops(t, func(got context.Context, _ greetRequest) (reply greetReply, _ error) {
			cancel()
			<-got.Done()
			close(seen)
			return reply, got.Err()
		})
		_, err := call(ctx, greetRequest{})
		require.ErrorIs(t, err, &status.Error{Code: status.Canceled})
		<-seen
	})
	t.Run("time that runs out", func(t *testing.T) {
		t.Parallel()
		seen := make(chan struct{})
		call := twoHops(t, func(got context.Context, req greetRequest) (reply greetReply, _ error) {
			if req.Name == "connect" {
				return reply, nil
			}
			<-got.Done()
			close(seen)
			return reply, got.Err()
		})
		_, err := call(t.Context(), greetRequest{Name: "connect"}) // connect first, or a busy machine would spend the deadline on that
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		_, err = call(ctx, greetRequest{})
		require.ErrorIs(t, err, &status.Error{Code: status.DeadlineExceeded})
		<-seen
	})
	t.Run("failure", func(t *testing.T) {
		t.Parallel()
		failure := status.New(status.Conflict, "taken", "it is taken").With(status.DetailHint, "take another")
		call := twoHops(t, func(context.Context, greetRequest) (reply greetReply, _ error) { return reply, failure })
		_, err := call(t.Context(), greetRequest{})
		require.Equal(t, failure, status.From(err))
	})
}
