package homecheck

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cmd/internal/terminal/exit"
)

// TestRefusedNodeSaysHowToMove covers a node that is refused because the module's old node still runs. An operator who simply stopped
// the old node would lose its writes since the backup.
func TestRefusedNodeSaysHowToMove(t *testing.T) {
	t.Parallel()
	var refused refusedStores
	err := refused.recordIfRefused("order", &cluster.TakenError{Module: "order", Winner: cluster.Home{Node: "old"}})
	text, code := exit.MessageAndCode(refused.explainRefusals(err, []string{"order"}))
	require.Equal(t, exit.InUse, code)
	require.Contains(t, text, "stop node old first\n    The data here lacks what was written there.")
	require.Contains(t, text, "holon backup --move")
}
