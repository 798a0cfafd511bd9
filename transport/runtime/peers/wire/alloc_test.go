//go:build !race

package wire_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/peers/wire"
)

// TestACallAllocatesLittle checks that both sides together allocate only the handler's context and the subject. It does not run with
// the race detector, which empties pools at random.
func TestACallAllocatesLittle(t *testing.T) {
	h := start(t, echo)
	c, _ := dial(t, h.addr)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	r := &wire.Request{
		Method: "user.get", Caller: "order", Body: make([]byte, 300),
		Principal: contract.Principal{Subject: "u1", Roles: []string{"user"}},
	}
	call := func() {
		if err := c.Call(ctx, r, func([]byte) error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	require.LessOrEqual(t, testing.AllocsPerRun(2000, call), 3.0)
}
