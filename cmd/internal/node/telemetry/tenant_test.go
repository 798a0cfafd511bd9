package telemetry

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
	"holon/configs/runtime/loader"
	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
)

func TestLogNamesTheTenantOnce(t *testing.T) {
	t.Parallel()
	org := contract.ContextValue[int]{Name: "org"}
	asTenant, err := org.With(t.Context(), 7)
	require.NoError(t, err)
	withTenants := program.Program{Modules: kernel.OpenAll(modules.New(contract.Contract{Module: "shop"}, modules.Tenant(org)))}
	entry := func(ctx context.Context, p program.Program, ofLogger []any, attrs ...any) string {
		var out strings.Builder
		log, _, err := NewLogger(program.CommandEnvironment{Program: p, Err: &out}, loader.Log{Level: "info", Format: "text"})
		require.NoError(t, err)
		log.With(ofLogger...).Log(ctx, slog.LevelInfo, "hello", attrs...)
		_, rest, _ := strings.Cut(out.String(), "hello")
		return strings.TrimSpace(rest)
	}
	require.Equal(t, "module=shop tenant=7", entry(asTenant, withTenants, []any{"module", "shop"}))
	require.Equal(t, "tenant=8", entry(asTenant, withTenants, nil, "tenant", 8))
	require.Equal(t, "tenant=8", entry(asTenant, withTenants, []any{"tenant", 8}))
	require.Empty(t, entry(org.All(asTenant), withTenants, nil))
	require.Empty(t, entry(t.Context(), withTenants, nil))
	require.Empty(t, entry(asTenant, program.Program{}, nil), "the value is not declared as the tenant")
}
