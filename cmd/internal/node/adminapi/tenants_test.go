package adminapi

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/transport/contract"
	"holon/transport/runtime/tenancy"
)

func TestKeyOfManyTenants(t *testing.T) {
	t.Parallel()
	find := func(_ tenancy.Pattern, limit int) (keys []string, err error) {
		for id := range limit {
			ctx, err := contract.ContextValue[int]{Name: "org"}.With(t.Context(), id)
			require.NoError(t, err)
			keys = append(keys, tenancy.Name("org").Of(ctx).Key("1001"))
		}
		return keys, nil
	}
	_, err := resolveKey("run", "1001", admin.Owner{}, find)
	require.ErrorContains(t, err, `several tenants have a run with the key "1001": 0, 1, 2, 3, 4, and more`)

	_, err = resolveKey("run", "1001", admin.Owner{Tenant: "1", NoTenant: true}, find)
	require.ErrorContains(t, err, "give either")

	stored, err := resolveKey("run", "", admin.Owner{Tenant: "1"}, find)
	require.NoError(t, err)
	require.Empty(t, stored, "an empty key names no run of the tenant")
}

func TestMisspeltTenantChangesNoRun(t *testing.T) {
	t.Parallel()
	_, err := new(FlowHandler).changeRuns("drop")(t.Context(), []byte(`{"flow": "billing.collect", "all": true, "tenant_id": "south"}`))
	require.ErrorContains(t, err, `unknown field "tenant_id"`)
}
