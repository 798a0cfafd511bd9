package modulestest

import "testing"

// reportSQLiteWarnings fails the test for each statement that would have had another result on PostgreSQL, because of a missing filter for
// its tenant. The node has logged it too, but tests usually discard that log.
func reportSQLiteWarnings(t *testing.T, nodes []*holonNode) {
	for _, u := range nodes {
		for _, store := range u.host.Stores() {
			for _, warning := range store.FilterWarnings() {
				t.Errorf("module %s has a statement that reaches the rows of other tenants on SQLite: %s", store.Module(), warning)
			}
		}
	}
}
