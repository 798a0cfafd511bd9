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
	require.NoError(t, writeEvents(list, &out, time.Now(), "holon", ""))
	require.Equal(t, "no node could list its events\n\nsome events are missing from this list\n  !! "+list.Missing[0]+"\n", out.String())
}

// The output of events is not renamed as a whole, because it has users' data in it.
func TestAdviceForAnOutletUsesTheProgramsName(t *testing.T) {
	t.Parallel()
	outlets := []admin.OutletStatus{{Name: "warehouse", Module: "order", Dropped: 1}}
	require.Contains(t, formatBrokerSendWarnings(outlets, time.Now(), "shop"), "→ shop events replay")
}
