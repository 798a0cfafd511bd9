package core_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/transport/contract"
)

// BenchmarkList reads a page of accounts and a page of API keys, of which only one in a thousand has not expired. The cost of a page
// must not depend on the number of rows.
func BenchmarkList(b *testing.B) {
	for _, n := range []int{100, 10_000, 200_000} {
		s, u := newCoreWithAccounts(b, newClock())
		accounts := newIDs(b, n)
		for some := range slices.Chunk(accounts, 5000) {
			insertAccounts(b, s, some...)
		}
		fillKeys(b, s, accounts)
		admin := contract.WithPrincipal(b.Context(), contract.Principal{Subject: "root", Roles: []string{contract.RoleAdmin}})
		for name, list := range map[string]func() (int, error){
			"users": func() (int, error) { p, err := u.List(admin, user.ListRequest{}); return len(p.Items), err },
			"keys": func() (int, error) {
				p, err := u.ListAPIKeys(admin, user.ListAPIKeysRequest{})
				return len(p.Items), err
			},
			"keys of one": func() (int, error) {
				p, err := u.ListAPIKeys(admin, user.ListAPIKeysRequest{Email: accounts[0] + "@example.com"})
				return len(p.Items), err
			},
		} {
			b.Run(fmt.Sprintf("rows=%d/of=%s", n, name), func(b *testing.B) {
				for b.Loop() {
					found, err := list()
					require.NoError(b, err)
					require.NotZero(b, found)
				}
			})
		}
	}
}

// fillKeys inserts as many API keys as there are accounts. The first accounts get the maximum number each.
func fillKeys(b *testing.B, s core.Stores, accounts []string) {
	b.Helper()
	long := time.Unix(1, 0)
	done := 0
	for some := range slices.Chunk(accounts, 5000) {
		require.NoError(b, s.APIKeys.Update(b.Context(), func(ctx context.Context, db core.APIKeyTables) error {
			for range some {
				k := core.APIKey{ID: fmt.Sprint(done), Owner: accounts[done/user.MaxAPIKeys], Name: fmt.Sprint(done), Digest: make([]byte, 32), Scopes: []string{"*"}, CreatedAt: long, ExpiresAt: long}
				if done%1000 == 0 {
					k.ExpiresAt = time.Time{}
				}
				if err := db.APIKeys.Insert(ctx, k); err != nil {
					return err
				}
				done++
			}
			return nil
		}))
	}
}
