package tenancy_test

import (
	"context"
	"encoding/json"
	"os"
	"strings"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

const name tenancy.Name = "tenant"

// TestKeyFormat reads keys as they are stored. Never change the file.
func TestKeyFormat(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/keys.json")
	require.NoError(t, err)
	var examples []struct{ Values, Key, Stored, ID string }
	require.NoError(t, json.Unmarshal(text, &examples))
	for _, e := range examples {
		stored, err := name.Key(callctx.WithEncodedValues(t.Context(), e.Values), "an event", e.Key)
		require.NoError(t, err)
		require.Equal(t, e.Stored, stored)
		key, tenant := tenancy.Split(e.Stored)
		require.Equal(t, e.Key, key)
		require.Equal(t, e.ID, tenant.ID)
	}
}

// requireRoundTrip checks that a stored key gives the tenant's value back.
func requireRoundTrip[T any](t *testing.T, value T, key string) (err error) {
	t.Helper()
	v := contract.ContextValue[T]{Name: string(name)}
	ctx, err := v.With(t.Context(), value)
	if err != nil {
		return err
	}
	stored, err := name.Key(ctx, "an event", key)
	if err != nil {
		return err
	}
	gotKey, tenant := tenancy.Split(stored)
	require.Equal(t, tenancy.ListedKey(key), gotKey)
	got, err := v.Of(tenant.With(context.Background()))
	require.NoError(t, err)
	require.Equal(t, value, got)
	return nil
}

func TestTypesOfTenants(t *testing.T) {
	t.Parallel()
	require.NoError(t, requireRoundTrip(t, uuid.New(), "1001"))
	require.NoError(t, requireRoundTrip(t, int64(1)<<60, "1001"))
	require.NoError(t, requireRoundTrip(t, "*", "1001"))
	for _, invalid := range []*string{nil, new(""), new("a\x00"), new("\uFDD0"), new(strings.Repeat("a", 129))} {
		require.ErrorIs(t, requireRoundTrip(t, invalid, "1001"), status.New(status.Internal, "no_tenant", ""))
	}
	require.NoError(t, requireRoundTrip(t, "a", "1001\uFDD0b\uFDD0tenant"))
}

func FuzzKey(f *testing.F) {
	f.Add("acme", "1001")
	f.Add(`"a"&tenant=\`, "\uFDD0")
	f.Fuzz(func(t *testing.T, tenant, key string) {
		_ = requireRoundTrip(t, tenant, key) // an invalid tenant is refused
		_, forged := tenancy.Split(tenancy.Sanitize(key))
		require.True(t, forged.IsMissing())
		_ = name.In(tenant) // it must not panic, whatever the values
	})
}
