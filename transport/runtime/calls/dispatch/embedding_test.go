package dispatch_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
)

type (
	Keyed      struct{ Once contract.Once }
	OtherKeyed struct{ Once contract.Once }
	Level1     struct{ Keyed }
	Level2     struct{ *Level1 }
	Level3     struct{ Level2 }
)

func TestEmbeddedKeyKeepsItsFailover(t *testing.T) {
	t.Parallel()
	keyed := Keyed{contract.Once{Key: "k"}}
	type tagged struct {
		Keyed `json:"meta"`
	}
	type conflicting struct {
		Keyed
		OtherKeyed
	}
	checkFailover(t, "direct", keyed, true)
	checkFailover(t, "embedded Once", struct{ contract.Once }{keyed.Once}, true)
	checkFailover(t, "embedded", Level1{keyed}, true)
	checkFailover(t, "embedded with a tag", tagged{keyed}, true)
	checkFailover(t, "embedded pointer", struct{ *Keyed }{&keyed}, true)
	checkFailover(t, "deep", struct{ Level3 }{Level3{Level2{&Level1{keyed}}}}, true)

	checkFailover(t, "no key", Level1{}, false)
	checkFailover(t, "nil pointer", struct{ *Keyed }{}, false)
	checkFailover(t, "key of another request", struct{ Forwarded Keyed }{keyed}, false)
	checkFailover(t, "key that is not sent", conflicting{Keyed: keyed}, false)
}

// checkFailover ends a replica during a call, and checks whether the call is repeated on another.
func checkFailover[Req any](t *testing.T, name string, request Req, isRepeated bool) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		method := contract.Method[Req, string]{Name: "hello.post", Callers: []contract.Caller{contract.Gateway}}
		c := contract.Contract{Module: "hello", Major: 1, Methods: []contract.Described{method}}
		replica := func(id string, handler func(context.Context, Req) (string, error)) *owner {
			o := newOwner(t, id)
			require.NoError(t, o.Register(c, rpc.Handle(method, handler)))
			o.Serve("hello")
			return o
		}
		begun := make(chan struct{})
		dies := replica("dies~b", func(ctx context.Context, _ Req) (string, error) {
			close(begun)
			<-ctx.Done()
			return "", ctx.Err()
		})
		lives := replica("lives~b", func(context.Context, Req) (string, error) { return "lives", nil })
		d := &discovery{instances: []string{dies.instance()}}
		call := rpc.Bind(newCaller(t, d).For(contract.Gateway), method)

		ended := make(chan error, 1)
		go func() {
			_, err := call(t.Context(), request)
			ended <- err
		}()
		select {
		case <-begun:
		case err := <-ended:
			t.Fatalf("the call has not reached the replica: %v", err)
		}
		d.set(dies.instance(), lives.instance())
		require.NoError(t, dies.server.Close())
		if isRepeated {
			require.NoError(t, <-ended)
		} else {
			require.ErrorIs(t, <-ended, &status.Error{Code: status.DeadlineExceeded, Reason: "outcome_unknown"})
		}
	})
}
