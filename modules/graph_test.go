package modules_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/order/orderfx"
	"holon/modules/registry/registryfx"
	"holon/modules/runtime/kernel"
	"holon/modules/user/userfx"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/testkit/testenv"
)

// Every subset of the modules gives a complete graph. The graph has the databases of the chosen modules, and the public HTTP server if
// the gateway is among them. Wiring does not touch the disk.
func TestEveryPlacement(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	all := []modules.Module{gatewayfx.Module(), orderfx.Module(), registryfx.Module(), userfx.Module()}
	for chosen := 1; chosen < 1<<len(all); chosen++ {
		var placed, stores []string
		for i, m := range all {
			if chosen&(1<<i) == 0 {
				continue
			}
			placed = append(placed, m.Name)
			if m.Name == "order" || m.Name == "user" {
				stores = append(stores, m.Name)
			}
		}
		t.Run(strings.Join(placed, ","), func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "data")
			var out struct {
				fx.In

				Host       *kernel.Host
				Dispatcher *dispatch.Dispatcher
				Board      *kernel.StatusTable
				API        *httpapi.API `optional:"true"`
			}
			settings := make(map[string]any)
			for _, m := range kernel.OpenAll(all...) {
				if m.Settings != nil {
					settings[m.Name] = m.Settings()
				}
			}
			require.NoError(t, build(t, kernel.Placement{All: kernel.OpenAll(all...), Placed: placed, Settings: settings}, dir, &out))
			defer func() { require.NoError(t, out.Host.CloseStores(t.Context())) }()

			var opened, standing []string
			for _, s := range out.Host.Stores() {
				opened = append(opened, s.Module())
			}
			require.Equal(t, stores, opened)
			for _, s := range out.Board.All() {
				require.Equal(t, kernel.Starting, s.State)
				standing = append(standing, s.Module)
			}
			require.Equal(t, placed, standing)
			require.NoDirExists(t, dir)

			if !slices.Contains(placed, "gateway") {
				require.Nil(t, out.API)
				return
			}
			var surfaces []string
			for _, r := range out.API.Routes() {
				surfaces = append(surfaces, r.Module)
			}
			slices.Sort(surfaces)
			require.Equal(t, kernel.Names(kernel.OpenAll(all...)), slices.Compact(surfaces), "a gateway opens the door to all, wherever they run")
		})
	}
}
