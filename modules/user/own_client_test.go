package user_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/rpc"
)

// countingClient is a program's own client. It has the methods of user.Service and no others.
type countingClient struct {
	user.Service
	logins *atomic.Int64
}

func (c countingClient) Login(ctx context.Context, r user.LoginRequest) (user.Session, error) {
	c.logins.Add(1)
	return c.Service.Login(ctx, r)
}

func TestProgramReplacesTheClient(t *testing.T) {
	t.Parallel()
	var logins atomic.Int64
	m := userfx.Module()
	original := m.Client.(func(rpc.Link) user.Service)
	m.Client = func(l rpc.Link) user.Service { return countingClient{original(l), &logins} }
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gatewayfx.Module(), m})

	_, token := n.SignUp(t, "ada@example.com")
	require.EqualValues(t, 1, logins.Load())
	sessions := n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/sessions", Token: token})
	require.Equal(t, http.StatusOK, sessions.Status, "the routes of later interfaces work too")
}
