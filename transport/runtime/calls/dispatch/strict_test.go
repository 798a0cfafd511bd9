package dispatch_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
)

func TestModuleWaitsForAnAbandonedStrictCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, release := newNode(t, true), make(chan struct{})
		call := n.serveGreet(t, func(context.Context, greetRequest) (greetReply, error) {
			<-release
			panic("too late")
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := call(ctx, greetRequest{})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, n.Unregister(ctx, "hello"), "that still run: 1")
		close(release)
		require.NoError(t, n.Unregister(t.Context(), "hello"))
		require.Contains(t, n.logLines(t)[0]["err"], "too late")
	})
}

func TestStrictPrincipalExpiresLikeASignature(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var kept contract.Principal
		n := newNode(t, true)
		fromGateway := n.serveGreet(t, func(ctx context.Context, _ greetRequest) (greetReply, error) {
			kept = contract.PrincipalOf(ctx)
			return greetReply{}, nil
		})
		ctx, cancel := context.WithTimeout(contract.WithPrincipal(t.Context(), contract.Principal{Subject: "ada"}), time.Second)
		defer cancel()
		_, err := fromGateway(ctx, greetRequest{})
		require.NoError(t, err)
		fromModule := rpc.Bind(n.For("order"), greet)
		_, err = fromModule(contract.WithPrincipal(t.Context(), kept), greetRequest{})
		require.NoError(t, err)
		<-time.After(2 * time.Hour)
		_, err = fromModule(contract.WithPrincipal(t.Context(), kept), greetRequest{})
		require.ErrorIs(t, err, &status.Error{Code: status.PermissionDenied, Reason: "principal_unproved"})
	})
}
