package dispatch_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/failedcall"
	"holon/transport/status"
)

func TestHandlerSeesTheDeadline(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, n *node) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		call := n.serveGreet(t, func(got context.Context, _ greetRequest) (greetReply, error) {
			want, _ := ctx.Deadline()
			deadline, ok := got.Deadline()
			require.True(t, ok)
			elapsed := time.Hour - time.Until(want)
			require.WithinDuration(t, want, deadline, elapsed+time.Second, "clocks of two machines differ, so what is left is what travels")
			return greetReply{}, got.Err()
		})
		_, err := call(contract.WithPrincipal(ctx, contract.Principal{Subject: "u1"}), greetRequest{})
		require.NoError(t, err)
	})
}

func TestHandlerSeesTheCancellation(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, n *node) {
		ctx, cancel := context.WithCancel(t.Context())
		call := n.serveGreet(t, func(ctx context.Context, _ greetRequest) (greetReply, error) {
			below, stop := context.WithCancel(ctx)
			defer stop()
			cancel()
			<-below.Done()
			return greetReply{}, below.Err()
		})
		_, err := call(ctx, greetRequest{})
		require.Equal(t, &status.Error{Code: status.Canceled, Message: "the caller went away"}, err)
		require.Equal(t, 1, n.failures(t, "canceled"))
		require.Empty(t, n.logLines(t))
	})
}

func TestHandlerSeesThePrincipal(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, n *node) {
		ada := contract.Principal{Subject: "u1", Roles: []string{contract.RoleAdmin}, Scopes: []string{"module:order", "route:x"}, Key: "k1"}
		want := contract.Principal{}
		call := n.serveGreet(t, func(ctx context.Context, _ greetRequest) (greetReply, error) {
			require.EqualExportedValues(t, want, contract.PrincipalOf(ctx))
			require.False(t, callctx.InTransaction(ctx))
			return greetReply{}, nil
		})
		_, err := call(t.Context(), greetRequest{})
		require.NoError(t, err, "nobody")
		want = ada
		_, err = call(contract.WithPrincipal(t.Context(), ada), greetRequest{})
		require.NoError(t, err)
	})
}

type foreignKey struct{}

func TestUndeclaredValuesDoNotCross(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, n *node) {
		var got any
		call := n.serveGreet(t, func(ctx context.Context, _ greetRequest) (greetReply, error) {
			got = ctx.Value(foreignKey{})
			return greetReply{}, nil
		})
		_, err := call(context.WithValue(t.Context(), foreignKey{}, "mine"), greetRequest{})
		require.NoError(t, err)
		require.Nil(t, got)
	})
}

// A derived context that had to watch its parent on a goroutine would end a little later.
func TestDerivedContextEndsWithItsCaller(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	call := newNode(t, false).serveGreet(t, func(ctx context.Context, _ greetRequest) (greetReply, error) {
		derived, stop := context.WithCancel(ctx)
		defer stop()
		cancel()
		return greetReply{}, derived.Err()
	})
	_, err := call(ctx, greetRequest{})
	require.ErrorIs(t, err, context.Canceled)
}

func TestEventHandlerLearnsWhichMethodFailed(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, n *node) {
		failure := status.New(status.Conflict, "", "sold out")
		call := n.serveGreet(t, func(context.Context, greetRequest) (greetReply, error) { return greetReply{}, failure })
		ctx, explain := failedcall.Track(t.Context())
		_, err := call(ctx, greetRequest{})
		require.Equal(t, failure, err)
		require.EqualError(t, explain(err), "call of "+greet.Name+": "+err.Error())
		require.Equal(t, context.Canceled, explain(context.Canceled))
	})
}
