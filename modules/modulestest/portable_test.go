package modulestest

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/order/orderfx"
	"holon/modules/user/userfx"
	"holon/transport/contract"
)

func TestPortable(t *testing.T) {
	t.Parallel()
	Portable(t, userfx.Module())
	Portable(t, orderfx.Module(), userfx.Module())

	m := modules.New(contract.Contract{Module: "shop"},
		modules.Database(fstest.MapFS{"00001_a.sql": {Data: []byte("-- +goose Up\nCREATE TABLE prices (id integer PRIMARY KEY, amount real);")}}))
	problems := portabilityProblems(t, m, nil)
	require.Len(t, problems, 2)
	require.Contains(t, problems[0], "column prices.id (integer): SQLite fills it by itself and PostgreSQL does not; declare it bigint")

	problems = portabilityProblems(t, modules.New(contract.Contract{Module: "banner"}), []modules.Module{m})
	require.Len(t, problems, 1)
	require.Contains(t, problems[0], "it has no storage")
}
