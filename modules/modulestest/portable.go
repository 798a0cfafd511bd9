package modulestest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/runtime/kernel"
)

// Portable fails the test if a column of the module's tables would not work correctly on SQLite, on PostgreSQL or with holon db copy.
// It reports each such column, and how to declare it instead. A node logs the same problems when it starts. Portable runs the
// migrations on an empty SQLite file, and needs no PostgreSQL server.
//
// Only the first module is checked, and the test fails if that module has no storage. Pass the modules that it calls as further
// arguments. The module's constructors run, but the module is not started.
func Portable(t *testing.T, module modules.Module, needs ...modules.Module) {
	t.Helper()
	for _, problem := range portabilityProblems(t, module, needs) {
		t.Errorf("module %s: %s", module.Name, problem)
	}
}

func portabilityProblems(t *testing.T, module modules.Module, needs []modules.Module) (problems []string) {
	t.Helper()
	c := newConfig(t.TempDir(), Elsewhere(needs...))
	host := newHolonNode(t, c, kernel.OpenAll(module), []string{module.Name}, false).host
	require.NoError(t, host.OpenStores(t.Context()))
	if len(host.Stores()) == 0 {
		problems = append(problems, "it has no storage, so nothing was checked; pass the module with the tables first, and then the modules that it needs")
	}
	for _, store := range host.Stores() {
		for _, p := range store.Problems() {
			problems = append(problems, p.String())
		}
	}
	require.NoError(t, host.CloseStores(t.Context()))
	return problems
}
