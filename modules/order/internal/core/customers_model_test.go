package core_test

import (
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/modules/order/internal/core"
	"holon/modules/order/internal/store"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// TestUserEventsInAnyOrder delivers a user's events late, twice and out of order, while the user places orders. The model is the
// highest version and a flag for the deletion.
func TestUserEventsInAnyOrder(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s, p := openStore(t), &fakeUsers{reply: exists}
	o := newCore(s, p, &factRecorder{}, newClock().now)
	rapid.Check(t, func(rt *rapid.T) {
		want := store.Customer{UserID: uuid.New().String()}
		as := contract.WithPrincipal(t.Context(), contract.Principal{Subject: want.UserID})
		hear := func(rt *rapid.T, handle handler) {
			e := user.Changed{ID: want.UserID, Version: rapid.Int64Range(1, 9).Draw(rt, "version")}
			require.NoError(rt, deliver(t.Context(), s, o, handle, e))
			want.Version = max(want.Version, e.Version)
		}
		rt.Repeat(map[string]func(*rapid.T){
			"changed": func(rt *rapid.T) { hear(rt, (*core.Core).UserChanged) },
			"deleted": func(rt *rapid.T) {
				hear(rt, (*core.Core).UserDeleted)
				want.Deleted = true
			},
			"order": func(rt *rapid.T) {
				_, err := o.Place(as, penRequest(""))
				if want.Deleted {
					require.ErrorIs(rt, err, errGone)
					return
				}
				require.NoError(rt, err)
				require.Equal(rt, want, customer(rt, s, want.UserID))
			},
		})
		if want.Version > 0 {
			require.Equal(rt, want, customer(rt, s, want.UserID))
		}
	})
}
