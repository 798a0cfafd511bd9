package userfx

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"holon/configs"
	"holon/modules"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/providers"
	"holon/modules/user/internal/providers/idp"
	"holon/modules/user/internal/sites"
)

// ProviderSettings is an item of the setting user.providers: an identity provider through which users can sign in.
type ProviderSettings = idp.Settings

// defaultProviderPage finishes a sign-in through a provider, unless user.provider_page names another page.
const defaultProviderPage = "/users/sign-in"

func (s *Settings) validateProviders() error {
	var problems []error
	var names []string
	for i, p := range s.Providers {
		key := configs.Item("providers", i)
		name := p.WithDefaults().Name
		problems = append(problems, p.Check(key))
		if slices.Contains(names, name) {
			problems = append(problems, configs.Invalid(key+".name", "is %q, like that of an earlier provider: choose another", name))
		}
		if p.ClientSecret != "" && s.providerSecret(name) != "" {
			problems = append(problems, configs.Invalid(key+".client_secret", "is also in user.provider_secrets: remove one of the two"))
		}
		names = append(names, name)
	}
	return errors.Join(append(problems, validateProviderSecrets(s.ProviderSecrets), validatePage("provider_page", s.ProviderPage))...)
}

// validateProviderSecrets accepts a secret whose provider is not in the list, so that the operator can add it first. The errors quote
// nothing, because a malformed item may be a bare secret.
func validateProviderSecrets(items []string) error {
	var names []string
	for i, item := range items {
		name, secret, _ := strings.Cut(item, "=")
		switch {
		case name == "" || secret == "":
			return configs.Invalid("provider_secrets", "must have items of the form NAME=SECRET, but item %d has not", i+1)
		case slices.Contains(names, name):
			return configs.Invalid("provider_secrets", "has a second secret for one provider in item %d", i+1)
		}
		names = append(names, name)
	}
	return nil
}

// providerSecret returns a provider's secret in user.provider_secrets, or "".
func (s *Settings) providerSecret(name string) string {
	for _, item := range s.ProviderSecrets {
		if secret, ok := strings.CutPrefix(item, name+"="); ok {
			return secret
		}
	}
	return ""
}

func newProviders(settings *Settings, node modules.Node, db *moduledb.DB, signIns *core.SignIns, tickets *core.Tickets, known *sites.Sites,
	log *slog.Logger,
) *providers.Service {
	clients := make([]*idp.Client, len(settings.Providers))
	for i, p := range settings.Providers {
		p = p.WithDefaults()
		p.ClientSecret = cmp.Or(p.ClientSecret, settings.providerSecret(p.Name))
		clients[i] = idp.New(p, idp.NewTransport(node.Roots))
	}
	return providers.New(providers.Params{
		Providers: clients, Page: cmp.Or(settings.ProviderPage, known.PathPrefix()+defaultProviderPage), DB: db, SignIns: signIns,
		Tickets: tickets, Sites: known, Log: log, Now: time.Now,
	})
}

func newProviderRunner(s *providers.Service) modules.Runner { return s }
