package modulestest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
)

// Portable fails the test if a column of the module goes wrong in a file, on PostgreSQL or in db copy. It names each such column, and
// what to write instead. A node logs the same when it starts. Portable migrates an empty file, and needs no server.
//
// The module is wired but not started. List the modules that it needs after it.
func Portable(t *testing.T, module modules.Module, needs ...modules.Module) {
	t.Helper()
	for _, problem := range portabilityProblems(t, module, needs) {
		t.Errorf("module %s: %s", module.Name, problem)
	}
}

func portabilityProblems(t *testing.T, module modules.Module, needs []modules.Module) (problems []string) {
	t.Helper()
	c := newConfig(t.TempDir(), Elsewhere(needs...))
	host := newUnit(t, c, []modules.Module{module}, []string{module.Name}, false).host
	require.NoError(t, host.OpenStores(t.Context()))
	for _, store := range host.Stores() {
		for _, p := range store.Problems() {
			problems = append(problems, p.String())
		}
	}
	require.NoError(t, host.CloseStores(t.Context()))
	return problems
}
