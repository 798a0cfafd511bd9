package inspect

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
)

// TestNodeOfAnotherBinary runs modules that this one does not have.
func TestNodeOfAnotherBinary(t *testing.T) {
	t.Parallel()
	s := &admin.NodeStatus{Modules: []admin.ModuleStatus{{Name: "order"}, {Name: "billing"}}}
	known, strangers := placedOn(s, tested)
	require.Equal(t, []string{"order"}, known)
	require.Equal(t, []string{"billing"}, strangers)
	var out strings.Builder
	require.NoError(t, writePresent(&out, tested, s, "data", time.Now()))
	require.Contains(t, out.String(), "!! the node runs modules that this binary does not have: billing")
}
