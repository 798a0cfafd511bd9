package modulestest

// reportLikeWarnings tells the test about each statement whose LIKE would have had another result on PostgreSQL. The node has logged it
// too, but tests usually discard that log.
func (n *Node) reportLikeWarnings() {
	report := n.t.Logf
	if isStrictSince("0.6") {
		report = n.t.Errorf
	}
	for _, u := range n.holonNodes {
		for _, store := range u.host.Stores() {
			for _, warning := range store.LikeWarnings() {
				report("module %s has a LIKE that would have another result on PostgreSQL: %s", store.Module(), warning)
			}
		}
	}
}
