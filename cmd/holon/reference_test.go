package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
)

// TestReferenceFile holds configs/examples/holon.yaml against the settings there are.
func TestReferenceFile(t *testing.T) {
	t.Parallel()
	want, err := settings.Reference(program.Program{Modules: all(), Brokers: brokers()})
	require.NoError(t, err)
	got, err := os.ReadFile(filepath.Join("..", "..", "configs", "examples", "holon.yaml"))
	require.NoError(t, err)
	require.Equal(t, want, string(got), "write it anew with: make generate")
}
