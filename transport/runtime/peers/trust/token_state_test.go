package trust_test

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/trust"
)

func joinWith(t *testing.T, token trust.Token, addr string) error {
	t.Helper()
	key, err := trust.NewKey()
	require.NoError(t, err)
	_, err = token.Join(t.Context(), dialer(), addr, "shop", order, key)
	return err
}

func stateOf(t *testing.T, tokens trust.Invitations, a *trust.Authority) string {
	t.Helper()
	all, err := tokens.List(a, time.Now())
	require.NoError(t, err)
	require.Len(t, all, 1)
	return all[0].State
}

func TestTokenOutlivesRotations(t *testing.T) {
	t.Parallel()
	a, tokens, now := authority(t, "shop"), trust.InvitationsIn(t.TempDir()), time.Now()
	first, token := a, a.NewToken()
	require.NoError(t, tokens.Add(token, trust.Invitation{Modules: order.Modules, Until: now.AddDate(10, 0, 0), Uses: 5}, now))
	var err error
	for range 5 {
		a, err = a.Next(now, now.Add(-time.Second)) // The certificates of the previous authority expire at once.
		require.NoError(t, err)
		require.True(t, token.IsIssuedBy(a))
		require.Equal(t, trust.TokenValid, stateOf(t, tokens, a))
		require.NoError(t, joinWith(t, token, startIssuer(t, a, tokens)))
	}
	require.Equal(t, trust.TokenUsedUp, stateOf(t, tokens, a))
	require.ErrorContains(t, joinWith(t, token, startIssuer(t, a, tokens)), "the token was used by 5 nodes, and is used up")
	require.False(t, a.NewToken().IsIssuedBy(first))
}

// The certificate of an authority is public, so a stranger can show it beside its own.
func TestTokenNeedsSignaturesDownToTheNode(t *testing.T) {
	t.Parallel()
	a, now := authority(t, "shop"), time.Now()
	theirs, err := authority(t, "shop").Next(now, now)
	require.NoError(t, err)
	ours, err := a.Issue(order, now, time.Hour)
	require.NoError(t, err)
	public, err := ours.Authorities()
	require.NoError(t, err)
	stranger, err := theirs.Issue(admin, now, time.Hour)
	require.NoError(t, err)
	mixed, err := trust.ParseBundle(append([]byte(encode(t, stranger)), public...))
	require.NoError(t, err)
	require.ErrorContains(t, joinWith(t, a.NewToken(), listen(t, newPeerAuth(t, fixedSource{mixed}, false))), "of another cluster than the token")
}

func TestTokenOfAForgottenAuthority(t *testing.T) {
	t.Parallel()
	a, tokens, now := authority(t, "shop"), trust.InvitationsIn(t.TempDir()), time.Now()
	require.NoError(t, tokens.Add(a.NewToken(), trust.Invitation{Modules: order.Modules, Until: now.AddDate(10, 0, 0), Uses: 1}, now))
	a, err := a.Next(now, now)
	require.NoError(t, err)
	a, err = a.Next(now.AddDate(2, 0, 0), now.AddDate(2, 0, 0))
	require.NoError(t, err)
	require.Equal(t, trust.TokenOrphaned, stateOf(t, tokens, a))
}

// Releases that did not write a removal into the tokens ended them by the new authority alone. They must not come back.
func TestTokenOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	a, dir, now := authority(t, "shop"), t.TempDir(), time.Now()
	tokens, token := trust.InvitationsIn(dir), a.NewToken()
	path := filepath.Join(dir, token.ID(), "invitation.json")
	require.NoError(t, os.Mkdir(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte(`{"modules":["order"],"until":"2126-12-25T18:00:00Z","uses":9}`), 0o600))
	require.NoError(t, os.Chtimes(path, now, now.Add(-time.Hour)))
	a, err := a.Next(now, now)
	require.NoError(t, err)
	require.NoError(t, joinWith(t, token, startIssuer(t, a, tokens)))
	require.Equal(t, trust.TokenValid, stateOf(t, tokens, a))

	a, err = a.Next(now, now, "lost")
	require.NoError(t, err)
	require.ErrorContains(t, joinWith(t, token, startIssuer(t, a, tokens)), "holon cluster remove ends all tokens")
	require.Equal(t, trust.TokenRemoval, stateOf(t, tokens, a))
}

func TestConcurrentJoinsOfOneNodeCountOnce(t *testing.T) {
	t.Parallel()
	a, tokens, now := authority(t, "shop"), trust.InvitationsIn(t.TempDir()), time.Now()
	token := a.NewToken()
	require.NoError(t, tokens.Add(token, trust.Invitation{Modules: order.Modules, Until: now.Add(time.Hour), Uses: 1}, now))
	key, err := trust.NewKey()
	require.NoError(t, err)
	var asking sync.WaitGroup
	errs := make([]error, 4)
	for i := range errs {
		at := startIssuer(t, a, tokens)
		asking.Go(func() { _, errs[i] = token.Join(t.Context(), dialer(), at, "", order, key) })
	}
	asking.Wait()
	require.Equal(t, make([]error, len(errs)), errs)
}

// TestKeptTokens reads the files as the first release with token ls wrote them.
func TestKeptTokens(t *testing.T) {
	t.Parallel()
	all, err := trust.InvitationsIn(filepath.Join("testdata", "tokens")).List(authority(t, "shop"), time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))
	require.NoError(t, err)
	require.Len(t, all, 2)
	require.Equal(t, []string{trust.TokenRevoked, trust.TokenOrphaned}, []string{all[0].State, all[1].State})
	require.Equal(t, 2026, all[1].Created.Year())
}
