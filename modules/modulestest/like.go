package modulestest

import "testing"

// reportLikeWarnings tells the test about each statement whose LIKE would have had another result on PostgreSQL. The node has logged it
// too, but tests usually discard that log.
func reportLikeWarnings(t *testing.T, nodes []*holonNode) {
	report := t.Logf
	if isStrictSince("0.6") {
		report = t.Errorf
	}
	for _, u := range nodes {
		for _, store := range u.host.Stores() {
			for _, warning := range store.LikeWarnings() {
				report("module %s has a LIKE that would have another result on PostgreSQL: %s", store.Module(), warning)
			}
		}
	}
}
