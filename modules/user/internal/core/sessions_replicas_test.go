package core_test

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// TestSessionsOverReplicas works on three replicas at once, whose clocks are ten seconds apart.
func TestSessionsOverReplicas(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	stores := openReplicaStores(t, 3)
	all := []sessionFixture{signUp(t, stores[0])}
	for i, s := range stores[1:] {
		c := newClock()
		c.pass(time.Duration(2*i-1) * 10 * time.Second)
		all = append(all, sessionFixture{Core: start(t, s, c, sessionSettings), t: t, store: s, clock: c})
	}
	// together runs work n times at once, on the replicas in turn.
	together := func(n int, work func(u sessionFixture, i int) error) []error {
		errs := make([]error, n)
		var running sync.WaitGroup
		for i := range n {
			running.Go(func() { errs[i] = work(all[i%len(all)], i) })
		}
		running.Wait()
		return errs
	}
	u := all[0]

	t.Run("tabs that refresh at once get one successor", func(t *testing.T) {
		first, next := u.signIn("bob"), make([]user.Session, 6)
		require.Equal(t, make([]error, len(next)), together(len(next), func(u sessionFixture, i int) (err error) {
			next[i], err = u.Refresh(t.Context(), user.RefreshRequest{RefreshToken: first.RefreshToken})
			return err
		}))
		for _, s := range next {
			require.Equal(t, next[0].RefreshToken, s.RefreshToken)
		}
		u.refresh(next[0])
	})

	t.Run("a gateway that follows the list misses nothing", func(t *testing.T) {
		sessions := make([]user.Session, 24)
		require.Equal(t, make([]error, len(sessions)), together(len(sessions), func(u sessionFixture, i int) (err error) {
			sessions[i], err = u.IssueSession(contract.WithPrincipal(t.Context(), contract.ModulePrincipal("profile")), user.IssueSessionRequest{ID: "bob"})
			return err
		}))
		ended := make(chan []error, 1)
		go func() {
			ended <- together(len(sessions), func(u sessionFixture, i int) error {
				_, err := u.EndSessions(asUser(t, "bob"), user.EndSessionsRequest{ID: "bob", Session: sessions[i].SessionID})
				return err
			})
		}()
		var seen []string
		var cursor int64
		for i, last := 0, false; !last; i++ {
			last = len(ended) > 0
			page := all[i%len(all)].revocations(cursor)
			require.False(t, page.Reset)
			for _, v := range page.Items {
				seen, cursor = append(seen, v.Session), v.Seq
			}
		}
		require.Equal(t, make([]error, len(sessions)), <-ended)
		require.Len(t, seen, len(sessions))
	})

	t.Run("no sign-in or refresh survives a new password", func(t *testing.T) {
		last, changed := make([]user.Session, 5), make(chan struct{})
		for i := range last {
			last[i] = u.signIn("ada")
		}
		errs := together(len(last), func(u sessionFixture, i int) (err error) {
			if i == 0 {
				defer close(changed)
				_, err = u.SetPassword(asUser(t, "ada"), user.SetPasswordRequest{ID: "ada", Password: "battery staple"})
				return err
			}
			for done := false; err == nil && !done; {
				select {
				case <-changed:
					done = true
				default:
				}
				var s user.Session
				if i%2 == 0 {
					s, err = u.Refresh(t.Context(), user.RefreshRequest{RefreshToken: last[i].RefreshToken})
				} else {
					s, err = u.Login(t.Context(), user.LoginRequest{Email: "ada@example.com", Password: "correct horse"})
				}
				if err == nil {
					last[i] = s
				}
			}
			return err
		})
		require.NoError(t, errs[0])
		for i, s := range last {
			require.True(t, i == 0 || status.CodeOf(errs[i]) == status.Unauthenticated, "%v", errs[i])
			require.True(t, u.isRevoked(s))
		}
		require.Empty(t, u.sessions("ada"))
	})
}
