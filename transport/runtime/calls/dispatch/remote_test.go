package dispatch_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
)

// serveGreetWithID makes the owner reply with its id.
func (o *owner) serveGreetWithID(t testing.TB) {
	t.Helper()
	require.NoError(t, o.Register(hello, rpc.Handle(greet, func(context.Context, greetRequest) (greetReply, error) {
		return greetReply{Text: o.id}, nil
	})))
	o.Serve("hello")
}

// TestCallsFollowDiscovery adds, drains and removes instances, and checks where the calls go.
func TestCallsFollowDiscovery(t *testing.T) {
	t.Parallel()
	one, two := newOwner(t, "one~b"), newOwner(t, "two~b")
	one.serveGreetWithID(t)
	two.serveGreetWithID(t)
	d := &discovery{}
	n := newCaller(t, d)
	call := rpc.Bind(n.For(contract.Gateway), greet)
	began := time.Now()
	_, err := call(t.Context(), greetRequest{})
	require.ErrorIs(t, err, &status.Error{Code: status.Unavailable, Reason: "module_unavailable"})
	require.GreaterOrEqual(t, time.Since(began), testWaitTimeout, "somebody may come")

	came := make(chan greetReply, 1)
	go func() {
		reply, _ := call(t.Context(), greetRequest{}) // after an error the reply is empty
		came <- reply
	}()
	d.set(one.instance())
	require.Equal(t, greetReply{Text: "one~b"}, <-came, "who waits is served at once")

	d.set(one.instance(), two.instance())
	seen := make(map[string]bool)
	require.Eventually(t, func() bool {
		reply, err := call(t.Context(), greetRequest{})
		require.NoError(t, err)
		seen[reply.Text] = true
		return len(seen) == 2
	}, time.Minute, time.Millisecond)
	one.Withdraw("hello")
	for range 50 {
		reply, err := call(t.Context(), greetRequest{})
		require.NoError(t, err, "what is not begun goes elsewhere")
		require.Equal(t, "two~b", reply.Text)
	}
}

// TestDrainLosesNoCall drains an instance under load, while another takes over.
func TestDrainLosesNoCall(t *testing.T) {
	t.Parallel()
	one, two := newOwner(t, "one~b"), newOwner(t, "two~b")
	one.serveGreetWithID(t)
	two.serveGreetWithID(t)
	n := newCaller(t, &discovery{instances: []string{one.instance(), two.instance()}})
	call := rpc.Bind(n.For(contract.Gateway), greet)
	stop := make(chan struct{})
	var callers sync.WaitGroup
	var calls atomic.Int64
	for range 8 {
		callers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				_, err := call(t.Context(), greetRequest{Name: "ada"})
				if err != nil {
					t.Error(err)
					return
				}
				calls.Add(1)
			}
		})
	}
	await := func(n int64) {
		deadline := calls.Load() + n
		require.Eventually(t, func() bool { return calls.Load() >= deadline || t.Failed() }, time.Minute, time.Millisecond)
	}
	await(200)
	require.NoError(t, one.server.Drain(t.Context()))
	await(200)
	close(stop)
	callers.Wait()
}

// TestRetryAfterLostReply checks that a call is retried once, only for the gateway, and only if it is idempotent or has a key.
func TestRetryAfterLostReply(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		method contract.Method[onceRequest, greetReply]
		caller contract.Caller
		once   contract.Once
		again  bool
	}{
		"idempotent":              {idempotentMethod, contract.Gateway, contract.Once{}, true},
		"with a key":              {unsafeMethod, contract.Gateway, contract.Once{Key: "k"}, true},
		"neither":                 {unsafeMethod, contract.Gateway, contract.Once{}, false},
		"inside, not at the edge": {idempotentMethod, "order", contract.Once{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dies, lives := newOwner(t, "dies~b"), newOwner(t, "lives~b")
			begun := make(chan struct{})
			register := func(o *owner, handler func(context.Context, onceRequest) (greetReply, error)) {
				require.NoError(t, o.Register(hello2, rpc.Handle(greet, unreachableHandler(t)), rpc.Handle(idempotentMethod, handler), rpc.Handle(unsafeMethod, handler)))
				o.Serve("hello")
			}
			register(dies, func(ctx context.Context, _ onceRequest) (reply greetReply, _ error) {
				close(begun)
				<-ctx.Done()
				return reply, ctx.Err()
			})
			register(lives, func(context.Context, onceRequest) (greetReply, error) { return greetReply{Text: "lives"}, nil })
			d := &discovery{instances: []string{dies.instance()}}
			n := newCaller(t, d)
			call := rpc.Bind(n.For(c.caller), c.method)
			type outcome struct {
				reply greetReply
				err   error
			}
			over := make(chan outcome, 1)
			go func() {
				reply, err := call(t.Context(), onceRequest{Once: c.once})
				over <- outcome{reply, err}
			}()
			<-begun
			d.set(dies.instance(), lives.instance())
			require.NoError(t, dies.server.Close())
			got := <-over
			if c.again {
				require.NoError(t, got.err)
				require.Equal(t, "lives", got.reply.Text)
				return
			}
			require.ErrorIs(t, got.err, &status.Error{Code: status.DeadlineExceeded, Reason: "outcome_unknown"})
		})
	}
}

// TestLostReplyWithoutOtherInstance checks that the error does not claim that nothing was done.
func TestLostReplyWithoutOtherInstance(t *testing.T) {
	t.Parallel()
	o := newOwner(t, "dies~b")
	begun := make(chan struct{})
	handler := func(ctx context.Context, _ onceRequest) (reply greetReply, _ error) {
		close(begun)
		<-ctx.Done()
		return reply, ctx.Err()
	}
	require.NoError(t, o.Register(hello2, rpc.Handle(greet, unreachableHandler(t)), rpc.Handle(idempotentMethod, handler), rpc.Handle(unsafeMethod, handler)))
	o.Serve("hello")
	call := rpc.Bind(newCaller(t, &discovery{instances: []string{o.instance()}}).For(contract.Gateway), unsafeMethod)
	over := make(chan error, 1)
	go func() {
		_, err := call(t.Context(), onceRequest{Once: contract.Once{Key: "k"}})
		over <- err
	}()
	<-begun
	require.NoError(t, o.server.Close())
	require.ErrorIs(t, <-over, &status.Error{Code: status.DeadlineExceeded, Reason: "outcome_unknown"})
}

// TestCallsInFlightSurviveRemovalFromDiscovery covers a service discovery that wrongly reports a node as gone.
func TestCallsInFlightSurviveRemovalFromDiscovery(t *testing.T) {
	t.Parallel()
	o := newOwner(t, "one~b")
	begun, release := make(chan struct{}), make(chan struct{})
	require.NoError(t, o.Register(hello, rpc.Handle(greet, func(context.Context, greetRequest) (greetReply, error) {
		close(begun)
		<-release
		return greetReply{Text: "here"}, nil
	})))
	o.Serve("hello")
	d := &discovery{instances: []string{o.instance()}}
	call := rpc.Bind(newCaller(t, d).For(contract.Gateway), greet)
	over := make(chan error, 1)
	go func() {
		_, err := call(t.Context(), greetRequest{})
		over <- err
	}()
	<-begun
	d.set()
	close(release)
	require.NoError(t, <-over)
}

// TestInstanceThatComesBack checks that waiting calls reach an instance as soon as it listens again.
func TestInstanceThatComesBack(t *testing.T) {
	t.Parallel()
	addr := reserveAddr(t)
	o := &owner{node: newNode(t, false), id: "one~b"}
	o.listen(t, addr)
	o.serveGreetWithID(t)
	n := newCaller(t, &discovery{instances: []string{o.instance()}})
	call := rpc.Bind(n.For(contract.Gateway), greet)
	_, err := call(t.Context(), greetRequest{})
	require.NoError(t, err)
	require.NoError(t, o.server.Close())
	require.Eventually(t, func() bool { // the first call may still fail on the old connection
		_, err = call(t.Context(), greetRequest{})
		return errors.Is(err, &status.Error{Code: status.Unavailable, Reason: "module_unavailable"})
	}, time.Minute, time.Millisecond)
	o.listen(t, addr)
	require.Eventually(t, func() bool {
		_, err := call(t.Context(), greetRequest{})
		return err == nil
	}, time.Minute, time.Millisecond)
}

// TestAnotherMajor checks that an instance with another major version is not called.
func TestAnotherMajor(t *testing.T) {
	t.Parallel()
	o := newOwner(t, "one~b")
	o.major = 2
	o.serveGreetWithID(t)
	n := newCaller(t, &discovery{instances: []string{o.instance()}})
	call := rpc.Bind(n.For(contract.Gateway), greet)
	for range 3 {
		_, err := call(t.Context(), greetRequest{})
		require.ErrorIs(t, err, &status.Error{Code: status.Unavailable, Reason: "module_incompatible"})
	}
	require.LessOrEqual(t, n.metricValue(t, "holon_call_waits_total", nil), 1, "until the instance was known; waiting brings no other version")
}

// TestConnectionsThatEndAtOnce checks that the caller does not redial in a busy loop.
func TestConnectionsThatEndAtOnce(t *testing.T) {
	t.Parallel()
	o := newOwner(t, "one~b")
	o.serveGreetWithID(t)
	var made atomic.Int32
	n := newCallerWithDialHook(t, &discovery{instances: []string{o.instance()}}, func(c *wire.Conn) {
		made.Add(1)
		require.NoError(t, c.Close())
	})
	_, err := rpc.Bind(n.For(contract.Gateway), greet)(t.Context(), greetRequest{})
	require.ErrorIs(t, err, &status.Error{Code: status.Unavailable})
	require.LessOrEqual(t, made.Load(), int32(testWaitTimeout/balance.RetryInterval)+2, "one for each retry interval")
}

// TestWaitForInstanceIsBounded checks that a call waits for half of its remaining time, and stops when it is canceled.
func TestWaitForInstanceIsBounded(t *testing.T) {
	t.Parallel()
	n := newCaller(t, &discovery{})
	call := rpc.Bind(n.For(contract.Gateway), greet)
	ctx, cancel := context.WithTimeout(t.Context(), testWaitTimeout)
	defer cancel()
	_, err := call(ctx, greetRequest{})
	require.ErrorIs(t, err, &status.Error{Code: status.Unavailable, Reason: "module_unavailable"})
	require.NoError(t, ctx.Err(), "there is time to say so")
	gone, leave := context.WithCancel(t.Context())
	time.AfterFunc(time.Millisecond, leave)
	_, err = call(gone, greetRequest{})
	require.ErrorIs(t, err, &status.Error{Code: status.Canceled})
}

func TestWaitEndsWhenModuleStartsLocally(t *testing.T) {
	t.Parallel()
	n := newCaller(t, &discovery{})
	require.NoError(t, n.Register(hello, rpc.Handle(greet, func(context.Context, greetRequest) (greetReply, error) {
		return greetReply{Text: "here"}, nil
	})))
	call := rpc.Bind(n.For(contract.Gateway), greet)
	time.AfterFunc(time.Millisecond, func() { n.Serve("hello") })
	reply, err := call(t.Context(), greetRequest{})
	require.NoError(t, err)
	require.Equal(t, "here", reply.Text)
}

type onceRequest struct{ Once contract.Once }

var (
	idempotentMethod = contract.Method[onceRequest, greetReply]{Name: "hello.ask", Idempotent: true, Callers: []contract.Caller{contract.Gateway, "order"}}
	unsafeMethod     = contract.Method[onceRequest, greetReply]{Name: "hello.post", Callers: []contract.Caller{contract.Gateway}}
	hello2           = contract.Contract{Module: "hello", Major: 1, Methods: []contract.Described{greet, idempotentMethod, unsafeMethod}}
)

// TestTwoMajorsSideBySide checks that a module with a changed contract serves both upgraded and older nodes.
func TestTwoMajorsSideBySide(t *testing.T) {
	t.Parallel()
	greetTwice := contract.Method[greetRequest, greetReply]{Name: "hello.greet_twice", Callers: greet.Callers}
	newer := contract.Contract{
		Module: hello.Module, Major: hello.Major + 1, Methods: []contract.Described{greetTwice}, Former: []contract.Contract{hello},
	}
	o := newOwner(t, "owner~b")
	o.newer = newer
	say := func(times int) greetFunc {
		return func(_ context.Context, r greetRequest) (greetReply, error) {
			return greetReply{Text: strings.Repeat(r.Name, times)}, nil
		}
	}
	require.NoError(t, o.Register(newer, rpc.Handle(greet, say(1)), rpc.Handle(greetTwice, say(2))))
	o.Serve("hello")
	offered, digest := o.Offered([]contract.Contract{newer}), shape.Digest(shape.CallsOf(newer))
	require.Equal(t, []wire.Module{
		{Name: "hello", Major: hello.Major, Methods: []string{"hello.greet"}, Digest: digest},
		{Name: "hello", Major: hello.Major + 1, Methods: []string{"hello.greet_twice"}, Digest: digest},
	}, offered)

	d := &discovery{instances: []string{o.instance()}}
	old := newCaller(t, d)
	reply, err := rpc.Bind(old.For(contract.Gateway), greet)(t.Context(), greetRequest{Name: "a"})
	require.NoError(t, err)
	require.Equal(t, "a", reply.Text)

	upgraded := newCallerWithContracts(t, []contract.Contract{newer}, d, func(*wire.Conn) {})
	reply, err = rpc.Bind(upgraded.For(contract.Gateway), greetTwice)(t.Context(), greetRequest{Name: "a"})
	require.NoError(t, err)
	require.Equal(t, "aa", reply.Text)
}
