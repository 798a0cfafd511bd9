package storagetest

import (
	"context"
	"crypto/rand"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres"
	"holon/transport/contract"
)

// Tenant is the context value of the tests with tenants.
var Tenant = contract.ContextValue[string]{Name: "tenant"}

// As returns the test's context with a tenant.
func As(t testing.TB, tenant string) context.Context {
	t.Helper()
	ctx, err := Tenant.With(t.Context(), tenant)
	require.NoError(t, err)
	return ctx
}

// OwnerAddress makes a role and its database on the server of an admin's address, as "holon db init" does. It returns their address.
func OwnerAddress(t testing.TB, adminAddress string) string {
	t.Helper()
	u, err := url.Parse(adminAddress)
	require.NoError(t, err)
	name := "owner_" + strings.ToLower(rand.Text())
	u.User = url.User(name)
	u.Path = name
	admin, err := postgres.Parse(adminAddress)
	require.NoError(t, err)
	owner, err := postgres.Parse(u.String())
	require.NoError(t, err)
	_, err = postgres.Prepare(t.Context(), admin, owner, nil)
	require.NoError(t, err)
	return u.String()
}
