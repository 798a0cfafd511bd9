package modulestest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// AwaitErasures waits until each requested erasure of a tenant is complete. It fails the test after 30 seconds, and says what the erasure
// waits for.
func (n *Node) AwaitErasures(t *testing.T) {
	t.Helper()
	began := time.Now()
	for tenants := n.unfinishedErasures(); len(tenants) > 0; tenants = n.unfinishedErasures() {
		if time.Since(began) > waitTimeout {
			operator := n.holonNodes[len(n.holonNodes)-1]
			report, err := operator.host.Eraser().Report(t.Context(), tenants[0])
			require.NoError(t, err)
			require.FailNow(t, "an erasure is not complete", "tenant %s: %q", report.Tenant, report.WaitingFor)
		}
		<-time.After(pollInterval)
	}
}

func (n *Node) unfinishedErasures() (tenants []string) {
	for _, u := range n.holonNodes {
		tenants = append(tenants, u.host.UnfinishedErasures()...)
	}
	return tenants
}
