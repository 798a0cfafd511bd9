package modulestest

import (
	"io/fs"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/order/orderfx"
	"holon/modules/user/userfx"
)

func TestPortable(t *testing.T) {
	t.Parallel()
	Portable(t, userfx.Module())
	Portable(t, orderfx.Module(), userfx.Module())

	m := modules.Module{Name: "shop", Offer: modules.Storage(func() (fs.FS, error) {
		return fstest.MapFS{"00001_a.sql": {Data: []byte("-- +goose Up\nCREATE TABLE prices (id bigserial PRIMARY KEY, amount numeric);")}}, nil
	})}
	problems := portabilityProblems(t, m, nil)
	require.Len(t, problems, 2)
	require.Contains(t, problems[0], "column prices.id (bigserial): SQLite does not fill it, so every id is NULL; declare it bigserial PRIMARY KEY in")

	problems = portabilityProblems(t, modules.Module{Name: "banner", Offer: fx.Options()}, []modules.Module{m})
	require.Len(t, problems, 1)
	require.Contains(t, problems[0], "it has no storage")
}
