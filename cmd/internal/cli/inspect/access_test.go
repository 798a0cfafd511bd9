package inspect

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
)

func TestAccessShowsTheRuleForTenants(t *testing.T) {
	t.Parallel()
	for want, route := range map[string]httpapi.RouteInfo{
		"signed in":                                 {},
		"signed in, member of tenant {org}":         {Tenant: &contract.TenantRule{Param: "org"}},
		"signed in, nurse or admin of tenant {org}": {Tenant: &contract.TenantRule{Param: "org", Roles: []string{"nurse", "admin"}}},
		"public, in the host's tenant":              {Access: httpapi.Public, Tenant: &contract.TenantRule{ByHost: true, IsOpen: true}},
	} {
		require.Equal(t, want, formatAccess(admin.DescribeRoute(route)))
	}
}
