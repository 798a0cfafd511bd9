package providers

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/user/internal/core"
	"holon/modules/user/internal/providers/db"
	"holon/modules/user/internal/providers/idp"
)

func TestWaysToSignIn(t *testing.T) {
	const issuer = "https://id.example.com"
	s := &Service{providers: []*idp.Client{idp.New(idp.Settings{Name: "staff", Issuer: issuer}, nil)}}
	require.True(t, s.canSignIn(core.Account{Factors: []string{"passkey"}}, nil))
	require.False(t, s.canSignIn(core.Account{Factors: []string{"totp"}}, nil))
	require.True(t, s.canSignIn(core.Account{}, []db.Identity{{Provider: "renamed", Issuer: issuer}}))
	require.False(t, s.canSignIn(core.Account{}, []db.Identity{{Provider: "staff", Issuer: "https://former.example.com"}}))
}
