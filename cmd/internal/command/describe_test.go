package command

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
)

func TestDescribeShowsProblems(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	now := &admin.ModuleStatus{Store: &admin.StoreStatus{Problems: []string{"column a.id is NULL"}}}
	require.NoError(t, writeDescriptions(&out, []description{{Now: now}}))
	require.Contains(t, out.String(), "  warning: column a.id is NULL\n")
}
