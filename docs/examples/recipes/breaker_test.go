package main

import (
	"context"
	"net/http"
	"testing"

	"github.com/go-kit/kit/endpoint"
	"github.com/sony/gobreaker"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
)

func TestBreakerOpensOnlyForFailuresOfTheServer(t *testing.T) {
	t.Parallel()
	breaker := gobreaker.NewCircuitBreaker(gobreaker.Settings{IsSuccessful: func(err error) bool {
		return err == nil || status.CodeOf(err).HTTP() < http.StatusInternalServerError
	}})
	// This stands for go-kit's circuitbreaker.Gobreaker, whose package would add two more libraries to holon's go.mod.
	middleware := func(next endpoint.Endpoint) endpoint.Endpoint {
		return func(ctx context.Context, request any) (any, error) {
			return breaker.Execute(func() (any, error) { return next(ctx, request) })
		}
	}
	type client func(context.Context, status.Code) (bool, error)
	fail := contract.Method[status.Code, bool]{Name: "shaky.fail", Callers: []contract.Caller{contract.Gateway}}
	shaky := modules.New(contract.Contract{Module: "shaky", Major: 1, Methods: []contract.Described{fail}},
		modules.CallMiddleware(middleware),
		modules.Serve(func(l rpc.Link) client { return rpc.Bind(l, fail) }, func() []rpc.Handler {
			return []rpc.Handler{rpc.Handle(fail, func(_ context.Context, c status.Code) (bool, error) { return false, status.New(c, "own", "failed") })}
		}))
	call := modulestest.Client[client](modulestest.Start(t, modulestest.Strict, []modules.Module{shaky}), "shaky", contract.Gateway)
	reasonOfTenthCall := func(code status.Code) string {
		var err error
		for range 10 {
			_, err = call(t.Context(), code)
		}
		return status.From(err).Reason
	}
	require.Equal(t, "own", reasonOfTenthCall(status.NotFound))
	require.Equal(t, "own", reasonOfTenthCall(status.Canceled))
	require.Equal(t, "circuit_open", reasonOfTenthCall(status.Internal))
}
