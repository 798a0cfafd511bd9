package modulestest_test

import (
	"context"
	"net/http"
	"testing"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
)

func ExampleStart() {
	_ = func(t *testing.T) { // func TestXxx
		n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gatewayfx.Module(), userfx.Module()})
		_, token := n.SignUp(t, "ada@example.com")

		n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/users", Token: token}).
			Problem(t, http.StatusForbidden, "permission_denied")
	}
}

func ExampleFake() {
	_ = func(t *testing.T) { // func TestXxx
		fake := modulestest.Fake(userfx.Module(), rpc.Handle(user.Get, func(context.Context, user.GetRequest) (user.User, error) {
			return user.User{}, status.New(status.NotFound, "user_not_found", "there is no such account")
		}))
		n := modulestest.Start(t, modulestest.InProcess, []modules.Module{fake}) // and the module that calls it

		_, err := modulestest.Client[user.Service](n, "user", contract.Gateway).Get(modulestest.As(t, "ada"), user.GetRequest{ID: "ada"})
		modulestest.Refused(t, err, status.NotFound, "user_not_found")
	}
}
