package inspect

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

func TestDescribeShowsProblems(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	now := &admin.ModuleStatus{Store: &admin.StoreStatus{Problems: []string{"column a.id is NULL"}}}
	require.NoError(t, writeModuleDescriptions(&out, []moduleDescription{{Status: now}}))
	require.Contains(t, out.String(), "  warning: column a.id is NULL\n")
}

func TestDescribeShowsWhoMayUseARoute(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	require.NoError(t, writeModuleDescriptions(&out, []moduleDescription{{Routes: []admin.RouteDescription{
		{Method: "GET", Path: "/a", Public: true},
		admin.DescribeRoute(httpapi.RouteInfo{Method: "GET", Path: "/b", Access: web.Public, Knows: true}),
		admin.DescribeRoute(httpapi.RouteInfo{Method: "GET", Path: "/c"}),
		admin.DescribeRoute(httpapi.RouteInfo{Method: "GET", Path: "/d", Roles: "editor,admin"}),
	}}}))
	require.Contains(t, out.String(), `
  route  GET /a  public
  route  GET /b  sign-in optional
  route  GET /c  signed in
  route  GET /d  role editor or admin
`)
}
