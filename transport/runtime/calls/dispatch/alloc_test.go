package dispatch_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
)

func TestCallInThisProcessAllocatesOnlyItsContext(t *testing.T) {
	call := newNode(t, false).serveGreet(t, func(_ context.Context, r greetRequest) (greetReply, error) {
		return greetReply{Text: r.Name}, nil
	})
	deadline, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	ctx := contract.WithPrincipal(deadline, contract.Principal{Subject: "u1"})
	request := greetRequest{Name: "ada", Tags: []string{"a"}}
	require.InDelta(t, 1, testing.AllocsPerRun(1000, func() {
		if _, err := call(ctx, request); err != nil {
			panic(err)
		}
	}), 0)
}
