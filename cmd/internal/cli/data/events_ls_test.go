package data

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
)

func TestEventsOfNoNodeAreNotCalledAbsent(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	list := admin.EventList{Missing: []string{"node a: the storage of module order is not open"}}
	require.NoError(t, writeEvents(list, &out, time.Now(), ""))
	require.Equal(t, "no node could list its events\n\nsome events are missing from this list\n  !! "+list.Missing[0]+"\n", out.String())
}
