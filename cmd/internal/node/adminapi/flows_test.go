package adminapi

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestValuesOfALongRunAreLimited(t *testing.T) {
	t.Parallel()
	const fitting = maxRunValuesBytes / maxFlowValueBytes
	largest := strconv.Quote(strings.Repeat(" ", maxFlowValueBytes-2))
	var list flowValueList
	for step := range fitting + 1 {
		list.add(step, "result", "import", []byte(largest))
	}
	require.Len(t, list.values[fitting-1].JSON, maxFlowValueBytes)
	require.Empty(t, list.values[fitting].JSON)
	require.Contains(t, list.values[fitting].Omitted, "exceed 512 KiB")
}
