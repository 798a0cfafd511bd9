package proxy

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/peers/balance"
)

// A client's timer starts before the gateway's, so a client that keeps its deadline cancels a little early.
func TestCancelJustBeforeTheDeadlineIsATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		route := new(routes.CompiledRoute)
		route.Timeout = time.Second
		for early, want := range map[time.Duration]balance.Outcome{0: balance.Failed, maxDeadlineSlack: balance.Failed, maxDeadlineSlack + 1: balance.Unknown} {
			c := &grpcCall{forwarder: &forwarder{route: route}, ctx: canceled, deadline: time.Now().Add(early), slack: maxDeadlineSlack}
			c.watcher.body = &replayableBody{endedAt: time.Now().Add(-time.Minute)}
			require.Equal(t, want, c.classifyResult(codes.Unknown, context.Canceled), "canceled %s before the deadline", early)
		}
	})
}
