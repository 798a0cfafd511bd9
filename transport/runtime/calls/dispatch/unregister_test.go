package dispatch_test

import (
	"bytes"
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
)

// replyingWith returns a handler that replies with text.
func replyingWith(text string) greetFunc {
	return func(context.Context, greetRequest) (greetReply, error) { return greetReply{Text: text}, nil }
}

func TestUnregisterLetsAModuleRegisterAgain(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, n *node) {
		call := n.serveGreet(t, replyingWith("first"))
		require.NoError(t, n.ownerDispatcher().Unregister(t.Context(), "hello"))
		n.Serve("hello")
		_, err := call(t.Context(), greetRequest{}) // over the wire, this call connects while the module is stopped
		require.Equal(t, "module_unavailable", status.From(err).Reason)

		n.serveGreet(t, replyingWith("second"))
		reply, err := call(t.Context(), greetRequest{})
		require.NoError(t, err)
		require.Equal(t, "second", reply.Text)
	})
}

func TestUnregisterWaitsForRunningCalls(t *testing.T) {
	t.Parallel()
	fromPeer := func(method string) func(*node) error {
		return func(n *node) error {
			const emptyMap = "\xa0"
			return n.HandleRequest(context.Background(), &wire.Request{Method: method, Caller: "gateway", Body: []byte(emptyMap)}, new(bytes.Buffer))
		}
	}
	bound := func(n *node) error {
		_, err := rpc.Bind(n.For(contract.Gateway), greet)(context.Background(), greetRequest{})
		return err
	}
	for name, way := range map[string]struct {
		strict bool
		call   func(*node) error
	}{
		"in process": {call: bound},
		"strict":     {call: bound, strict: true},
		"at a node": {call: func(n *node) error {
			_, err := dispatch.BindAt(n.For(contract.Gateway), greet)(context.Background(), "this", greetRequest{})
			return err
		}},
		"wire": {call: fromPeer(greet.Name)},
		"raw":  {call: fromPeer("hello.news#batches")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				n, release, results := newNode(t, way.strict), make(chan struct{}), make(chan error, 3)
				run := func() {
					require.NoError(t, n.HandleRaw("hello.news#batches", func(context.Context, *wire.Request, *bytes.Buffer) error {
						<-release
						return nil
					}))
					n.serveGreet(t, func(context.Context, greetRequest) (greetReply, error) {
						<-release
						return greetReply{}, nil
					})
				}
				run()
				for range 2 {
					go func() { results <- way.call(n) }()
				}
				synctest.Wait()
				require.NoError(t, n.Unregister(t.Context(), "other"), "calls of one module hold up no other")
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				err := n.Unregister(ctx, "hello")
				require.ErrorIs(t, err, context.DeadlineExceeded)
				require.ErrorContains(t, err, "calls of module hello that still run: 2")
				require.Error(t, way.call(n))

				run()
				go func() { results <- n.Unregister(t.Context(), "hello") }()
				synctest.Wait()
				require.Empty(t, results)
				close(release)
				for range 3 {
					require.NoError(t, <-results)
				}
			})
		})
	}
}

// TestNoCallOutlivesUnregister restarts a module under callers that bind anew for each call.
func TestNoCallOutlivesUnregister(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, n *node) {
		var late atomic.Int64
		ctx, stop := context.WithCancel(t.Context())
		var callers sync.WaitGroup
		defer callers.Wait()
		defer stop()
		runs := 30
		if n.owner != nil {
			runs = 5 // a refused call waits 50 ms
		}
		for run := range runs {
			var over atomic.Bool
			called := make(chan struct{}, 1)
			n.serveGreet(t, func(context.Context, greetRequest) (greetReply, error) {
				select {
				case called <- struct{}{}:
				default:
				}
				runtime.Gosched()
				if over.Load() {
					late.Add(1)
				}
				return greetReply{}, nil
			})
			for i := 0; run == 0 && i < 3; i++ {
				callers.Go(func() {
					for ctx.Err() == nil {
						_, _ = rpc.Bind(n.For(contract.Gateway), greet)(ctx, greetRequest{}) // calls between two runs are refused
						runtime.Gosched()
					}
				})
			}
			<-called
			require.NoError(t, n.ownerDispatcher().Unregister(t.Context(), "hello"))
			over.Store(true)
		}
		stop()
		callers.Wait()
		require.Zero(t, late.Load())
	})
}

// TestRefusalsEjectNoInstance stops a module on one of two nodes, without a change in service discovery.
func TestRefusalsEjectNoInstance(t *testing.T) {
	t.Parallel()
	a, b := newOwner(t, "a~1"), newOwner(t, "b~1")
	a.serveGreet(t, replyingWith("a"))
	b.serveGreet(t, replyingWith("b"))
	n := newCaller(t, &discovery{instances: []string{a.instance(), b.instance()}})
	call := rpc.Bind(n.For(contract.Gateway), greet)
	require.NoError(t, a.Unregister(t.Context(), "hello"))
	for range 50 {
		reply, err := call(t.Context(), greetRequest{})
		require.NoError(t, err)
		require.Equal(t, "b", reply.Text)
	}
	require.Empty(t, n.logLines(t), "an ejection is logged")
}

// TestCallsWaitForAModuleOfTheirOwnNode restarts the only instance, which runs on the caller's node.
func TestCallsWaitForAModuleOfTheirOwnNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newCaller(t, &discovery{})
		call := n.serveGreet(t, replyingWith("first"))
		require.NoError(t, n.Unregister(t.Context(), "hello"))
		replies := make(chan string, 1)
		go func() {
			reply, _ := call(t.Context(), greetRequest{}) // a failed call has no text
			replies <- reply.Text
		}()
		synctest.Wait()
		require.Empty(t, replies)
		require.NoError(t, n.Unregister(t.Context(), "hello"), "a call that waits is not running")
		n.serveGreet(t, replyingWith("second"))
		synctest.Wait()
		require.Len(t, replies, 1, "it goes on at once")
		require.Equal(t, "second", <-replies)
	})
}
