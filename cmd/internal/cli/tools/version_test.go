package tools

import (
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
)

func TestVersionMismatch(t *testing.T) {
	t.Parallel()
	warning := func(required, path, version string) string {
		return program.VersionMismatchIn([]*debug.Module{{Path: "holon", Version: required, Replace: &debug.Module{Path: path, Version: version}}})
	}
	require.Empty(t, warning("v0.0.0", "git.example.com/holon", "v1.1.0"))
	require.Empty(t, warning("v0.0.0-00010101000000-000000000000", "../holon", "(devel)"))
	require.Empty(t, warning("v1.1.0", "git.example.com/holon", "v1.1.0"))
	require.Contains(t, warning("v1.2.0", "git.example.com/holon", "v1.1.0"), "requires version v1.2.0 of holon, but its replace directive builds git.example.com/holon@v1.1.0:")
	require.Contains(t, warning("v1.2.0", "./third_party/holon", "(devel)"), "builds ./third_party/holon:")
}
