package flow

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/tenancy/closedtenants"
)

func runOfClosedTenant() (*record, *closedtenants.Set) {
	closed := closedtenants.New("tenant")
	closed.Close("7")
	return &record{key: tenancy.Name("tenant").In("tenant=7").Key("1001")}, closed
}

// Otherwise the next restart of the server would look like a loss, and park the runs of all tenants.
func TestRunOfAClosedTenantIsNoEvidenceOfALoss(t *testing.T) {
	t.Parallel()
	r, closed := runOfClosedTenant()
	withoutDatabase := recoveryDetector{closed: closed}
	withoutDatabase.noteSave(r, time.Now(), time.Hour)
	why, err := withoutDatabase.checkLastSave(t.Context(), time.Now())
	require.NoError(t, err)
	require.Empty(t, why)
}

func TestUndoneRunOfAClosedTenantShowsNoError(t *testing.T) {
	t.Parallel()
	r, closed := runOfClosedTenant()
	r.Error = "Ada has no card"
	var undone undoneRuns
	undone.add("shop.pay", "error", r)
	require.Equal(t, r.Error, undone.list(nil)[0].Reason)
	require.Equal(t, "its tenant was erased", undone.list(closed)[0].Reason)
}
