package wire_test

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
)

// TestCancelReachesTheHandler also checks that the connection stays usable.
func TestCancelReachesTheHandler(t *testing.T) {
	t.Parallel()
	began, ended := make(chan struct{}), make(chan error, 1)
	h := start(t, func(ctx context.Context, r *wire.Request, reply *bytes.Buffer) error {
		if r.Method == "user.get" {
			return echo(ctx, r, reply)
		}
		close(began)
		<-ctx.Done()
		ended <- ctx.Err()
		return ctx.Err()
	})
	c, _ := dial(t, h.addr)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-began
		cancel()
	}()
	_, err := callMethod(ctx, c, "user.wait", nil)
	require.Equal(t, status.Canceled, status.CodeOf(err))
	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, context.Canceled, <-ended)
	eventually(t, func() bool { return h.InFlight() == 0 }, "the handler returned")
	require.Zero(t, c.InFlight())
	reply, err := callMethod(t.Context(), c, "user.get", []byte("still there"))
	require.NoError(t, err)
	require.Equal(t, "still there", string(reply))
}

// TestDeadlineReachesTheHandler checks that the handler's context expires without a cancel frame.
func TestDeadlineReachesTheHandler(t *testing.T) {
	t.Parallel()
	ended := make(chan error, 1)
	h := start(t, func(ctx context.Context, _ *wire.Request, _ *bytes.Buffer) error {
		child, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		<-child.Done()
		ended <- child.Err()
		return ctx.Err()
	})
	r := rawDialWithHandshake(t, h.addr)
	r.frame(wire.KindCall, 1, wire.CallMessage(&wire.Request{Method: "a.b"}, 20*time.Millisecond))
	require.Equal(t, context.DeadlineExceeded, <-ended)
	e, notBegun := r.expectFailure(1)
	require.Equal(t, status.DeadlineExceeded, e.Code)
	require.False(t, notBegun)
}

func TestACallThatComesTooLateIsNotRun(t *testing.T) {
	t.Parallel()
	h := start(t, func(context.Context, *wire.Request, *bytes.Buffer) error {
		t.Error("it ran")
		return nil
	})
	r := rawDialWithHandshake(t, h.addr)
	r.frame(wire.KindCall, 1, wire.CallMessage(&wire.Request{Method: "a.b"}, 0))
	e, _ := r.expectFailure(1)
	require.Equal(t, status.DeadlineExceeded, e.Code)
	require.Zero(t, h.Held())
	c, _ := dial(t, h.addr)
	ctx, cancel := context.WithDeadline(t.Context(), time.Unix(1, 0))
	defer cancel()
	_, err := callMethod(ctx, c, "a.b", nil)
	require.Equal(t, status.DeadlineExceeded, status.CodeOf(err))
}

// TestHandlerContext checks the handler's context before and after the first call of Done.
func TestHandlerContext(t *testing.T) {
	t.Parallel()
	var after context.Context
	child := make(chan error, 1)
	h := start(t, func(ctx context.Context, _ *wire.Request, _ *bytes.Buffer) error {
		switch {
		case ctx.Err() != nil, ctx.Value("key") != nil:
			return errors.New("not fresh")
		}
		inner, cancel := context.WithTimeout(context.WithValue(ctx, "key", 1), time.Hour) //nolint:staticcheck // a test
		stop := context.AfterFunc(inner, func() { child <- inner.Err(); cancel() })
		_ = stop
		after = ctx
		return nil
	})
	c, _ := dial(t, h.addr)
	_, err := callMethod(t.Context(), c, "a.b", nil)
	require.NoError(t, err)
	require.Equal(t, context.Canceled, <-child, "what a handler has started ends with it")
	require.Equal(t, context.Canceled, after.Err())
	<-after.Done()
}

// TestLazyDeadline checks that Err reports the deadline even if Done was never called.
func TestLazyDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newPipeNetwork(t)
		n.serve(func(ctx context.Context, _ *wire.Request, _ *bytes.Buffer) error {
			<-time.After(time.Second)
			if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
				t.Error("no deadline")
			}
			<-ctx.Done()
			return ctx.Err()
		})
		c := n.dial()
		_, err := callMethod(deadlineOnlyContext{t.Context(), time.Now().Add(time.Second)}, c, "a.b", nil)
		require.Equal(t, status.DeadlineExceeded, status.CodeOf(err))
	})
}

// deadlineOnlyContext has a deadline but does not end with it. So its caller sends no cancellation, which would reach the handler at the same instant.
type deadlineOnlyContext struct {
	context.Context
	deadline time.Time
}

func (p deadlineOnlyContext) Deadline() (time.Time, bool) { return p.deadline, true }

// TestCancelInTheMiddleOfALargeMessage checks, for a call and for a reply, that the partial message is freed.
func TestCancelInTheMiddleOfALargeMessage(t *testing.T) {
	t.Parallel()
	h := start(t, func(_ context.Context, r *wire.Request, reply *bytes.Buffer) error {
		reply.Write(make([]byte, wire.MaxMessage))
		return nil
	})
	c, s := dial(t, h.addr)
	body := make([]byte, wire.MaxMessage/2)
	for i := range 200 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i%20)*300*time.Microsecond)
		_, err := callMethod(ctx, c, "a.b", body)
		cancel()
		if err != nil {
			require.Equal(t, status.DeadlineExceeded, status.CodeOf(err))
		}
	}
	_, err := callMethod(t.Context(), c, "a.b", body)
	require.NoError(t, err)
	eventually(t, func() bool { return h.Held() == 0 && h.InFlight() == 0 }, "all given back")
	require.Zero(t, c.InFlight())
	require.Zero(t, s.sum(t, "holon_wire_refused_total")+h.sum(t, "holon_wire_refused_total"))
}
