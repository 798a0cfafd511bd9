package admin

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
)

func TestBootTime(t *testing.T) {
	t.Parallel()
	require.WithinDuration(t, time.Now(), BootTime(uuid.Must(uuid.NewV7()).String()), time.Second)
	require.Zero(t, BootTime("boot"))
	require.Zero(t, BootTime(uuid.NewString()))
}
