package httpapi_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
	"holon/transport/web"
)

// recordingGuard records its calls with their subjects. Its Admit returns err.
type recordingGuard struct {
	calls []string
	err   error
}

func (g *recordingGuard) Admit(_ http.Header, _ *http.Request, _ *httpapi.RouteInfo, p contract.Principal) error {
	g.calls = append(g.calls, "admit:"+p.Subject)
	return g.err
}

func (g *recordingGuard) AdmitDevice(http.Header, *httpapi.RouteInfo, string) error { return g.err }

func (g *recordingGuard) AdmitMember(_ http.Header, _ *http.Request, _ *httpapi.RouteInfo, p contract.Principal, tenant string) error {
	g.calls = append(g.calls, "member:"+p.Subject+" of "+tenant)
	return nil
}

func (g *recordingGuard) Enter(_ context.Context, _ *http.Request, _ *httpapi.RouteInfo, p contract.Principal) (func(int), error) {
	g.calls = append(g.calls, "enter:"+p.Subject)
	return func(int) {}, nil
}

// Every request counts against a rate limit exactly once, and a 429 takes precedence over a 401 and a 403.
func TestAdmissionOrder(t *testing.T) {
	t.Parallel()
	guard := new(recordingGuard)
	e := newTestAPI(t, func(a *web.API) {
		handle := func(context.Context, *struct{}) (*struct{}, error) { return nil, nil }
		web.Add(a, web.Route{Method: "GET", Path: "/admin", ID: "admin", Roles: []string{contract.RoleAdmin}}, handle)
		web.Add(a, public("GET", "/public"), handle)
	}, func(p *httpapi.Params) {
		p.Guard, p.Auth = guard, authFunc(func(_ context.Context, token string) (contract.Principal, error) {
			switch token {
			case "admin":
				return ada, nil
			case "user":
				return contract.Principal{Subject: "u2"}, nil
			}
			return ada, status.New(status.Unauthenticated, "", "no such token")
		})
	})
	for _, row := range []struct {
		path, token string
		status      int
		calls       []string
	}{
		{"/admin", "admin", 204, []string{"admit:u1", "enter:u1"}},
		{"/admin", "user", 403, []string{"admit:u2"}},
		{"/admin", "wrong", 401, []string{"admit:"}},
		{"/public", "admin", 204, []string{"admit:", "enter:"}},
	} {
		*guard = recordingGuard{}
		require.Equal(t, row.status, e.do(t, "GET", row.path, nil, "Authorization", "Bearer "+row.token).Code, row)
		require.Equal(t, row.calls, guard.calls, row)

		*guard = recordingGuard{err: status.New(status.Exhausted, "rate_limited", "too often")}
		require.Equal(t, 429, e.do(t, "GET", row.path, nil, "Authorization", "Bearer "+row.token).Code, row)
		require.Equal(t, row.calls[:1], guard.calls, row)
	}
}
