package modules_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/transport/contract"
)

func TestSharedCommitsAppliesToItsModuleInAnyOrder(t *testing.T) {
	t.Parallel()
	stock := contract.Contract{Module: "stock", Major: 1}
	handler := modules.On(wasBought, func(context.Context, Purchase) error { return nil })
	for name, m := range map[string]modules.Module{
		"before the database": modules.New(stock, modules.SharedCommits(), modules.Database(nil)),
		"through With":        modules.New(stock, modules.Database(nil)).With(modules.SharedCommits()),
		"twice":               modules.New(stock, modules.SharedCommits()).With(modules.Database(nil), modules.SharedCommits()),
		"among fx options":    modules.New(stock, modules.Database(nil), fx.Module("inner", modules.SharedCommits())),
		"implied database":    modules.New(stock, modules.SharedCommits(), handler),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			publisher := storeModule()
			_, _, err := wireHost(t, slog.New(slog.DiscardHandler), publisher, m)
			require.NoError(t, err)
			declared := modules.Declarations([]modules.Module{publisher, m})
			require.True(t, declared.SharesCommits(m.Name))
			require.False(t, declared.SharesCommits(publisher.Name))
		})
	}
}

func TestSharedCommitsIsNotStored(t *testing.T) {
	t.Parallel()
	stored := func(m modules.Module) string {
		encoded, err := json.Marshal(modules.Declarations([]modules.Module{m}))
		require.NoError(t, err)
		return string(encoded)
	}
	require.Equal(t, stored(storeModule()), stored(storeModule().With(modules.SharedCommits())))
}
