package admin

import (
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/encoding/uuidv7"
)

func TestBootTime(t *testing.T) {
	t.Parallel()
	before := time.Now()
	boot := uuid.NewV7().String()
	require.WithinDuration(t, before, uuidv7.Time(boot), time.Since(before)+time.Second)
	require.Zero(t, uuidv7.Time("boot"))
	require.Zero(t, uuidv7.Time(uuid.New().String()))
}
