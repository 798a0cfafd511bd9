package userfx

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/store"
)

func TestProviderSettingsAreChecked(t *testing.T) {
	google := ProviderSettings{Preset: "google", ClientID: "shop", ClientSecret: "hush"}
	for want, s := range map[string]Settings{
		"like that of an earlier provider": {Providers: []ProviderSettings{google, google}},
		"remove one of the two":            {Providers: []ProviderSettings{google}, ProviderSecrets: []string{"google=hush"}},
		"NAME=SECRET":                      {ProviderSecrets: []string{"hush"}},
		"second secret":                    {ProviderSecrets: []string{"google=hush", "google=hush"}},
		"or a path such as":                {ProviderPage: "login"},
	} {
		err := s.validateProviders()
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hush")
	}
}

func TestProviderNeedsASecretAndAPublicAddress(t *testing.T) {
	start := func(s Settings) error {
		log := slog.New(slog.DiscardHandler)
		db, err := moduledb.New(moduledb.Params{Module: "user", Dir: t.TempDir(), Migrations: store.Migrations, Log: log})
		require.NoError(t, err)
		c, err := core.New(store.New(db), nil, core.Settings{MaxConcurrentHashes: 1}, nil)
		require.NoError(t, err)
		return newProviders(&s, modules.Node{}, db, c.SignIns, c.Tickets, newSites(&s, modules.Node{}, nil), log).Start(t.Context())
	}
	s := Settings{Providers: []ProviderSettings{{Preset: "github", ClientID: "shop"}}}
	require.ErrorContains(t, start(s), "add exactly github=SECRET to user.provider_secrets")
	s.ProviderSecrets = []string{"github=hush"}
	require.ErrorContains(t, start(s), "set user.url")
	s.URL = "https://shop.example.com"
	require.NoError(t, start(s))
}
