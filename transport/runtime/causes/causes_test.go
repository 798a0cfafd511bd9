package causes

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyTheLatestErrorsAreKept(t *testing.T) {
	first := Keep(io.EOF)
	second := Keep(io.ErrClosedPipe)
	for range capacity - 1 {
		Keep(io.EOF)
	}
	require.Len(t, kept, capacity)
	require.NoError(t, Take(first))
	require.ErrorIs(t, Take(second), io.ErrClosedPipe)
	require.NoError(t, Take(second), "an error is logged once")
}
