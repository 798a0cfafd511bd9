package admin

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
)

func TestBootTime(t *testing.T) {
	t.Parallel()
	before := time.Now()
	boot := uuid.Must(uuid.NewV7()).String()
	require.WithinDuration(t, before, BootTime(boot), time.Since(before)+time.Second)
	require.Zero(t, BootTime("boot"))
	require.Zero(t, BootTime(uuid.NewString()))
}
