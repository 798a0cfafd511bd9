package uuidv7_test

import (
	"testing"
	"time"
	"uuid"

	google "github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/encoding/uuidv7"
)

func TestTime(t *testing.T) {
	t.Parallel()
	id := uuid.NewV7()
	require.Equal(t, time.Unix(google.UUID(id).Time().UnixTime()).UTC(), uuidv7.Time(id.String()))

	for _, other := range []string{"", "no ID", uuid.NewV4().String(), uuid.Nil().String(), "01900000-0000-7000-0000-000000000000"} {
		require.Zero(t, uuidv7.Time(other), other)
	}
}
