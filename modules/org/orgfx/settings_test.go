package orgfx

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSettings(t *testing.T) {
	t.Parallel()
	require.NoError(t, defaultSettings().Validate())
	for want, change := range map[string]func(*Settings){
		"url must be a URL":             func(s *Settings) { s.URL = "app.example.com" },
		"invitation_page must be a URL": func(s *Settings) { s.InvitationPage = "https://app.example.com/#join" },
		"or a path such as /join":       func(s *Settings) { s.InvitationPage = "//app.example.com/join" },
		"domain must be a host name":    func(s *Settings) { s.Domain = "*.example.com" },
		"invitation_ttl":                func(s *Settings) { s.InvitationTTL = 0 },
	} {
		s := defaultSettings()
		change(s)
		require.ErrorContains(t, s.Validate(), want)
	}
}

func TestRoles(t *testing.T) {
	t.Parallel()
	require.NoError(t, Options{Roles: []string{"nurse", "billing:read"}}.validate())
	for _, role := range []string{"owner", "admin", "*", "", "head nurse"} {
		require.ErrorContains(t, Options{Roles: []string{role}}.validate(), "orgfx.Options.Roles has", role)
	}
}
