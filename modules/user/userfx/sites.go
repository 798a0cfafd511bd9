package userfx

import (
	"context"
	"errors"

	"holon/configs"
	"holon/modules"
	"holon/modules/org"
	"holon/modules/user"
	"holon/modules/user/internal/sites"
)

func newSites(s *Settings, node modules.Node, hosts org.Hosts) *sites.Sites {
	settings := sites.Settings{URL: s.URL, MailURL: s.Mail.URL, Origins: s.Origins, PasskeyDomain: s.PasskeyDomain}
	if node.InDevelopment {
		settings.LocalURL = node.LocalURL
	}
	return sites.New(settings, hosts)
}

func (s *Settings) validateSites() error {
	var errs []error
	if s.URL != "" {
		errs = append(errs, validateOrigin("url", s.URL))
	}
	for i, origin := range s.Origins {
		errs = append(errs, validateOrigin(configs.Item("origins", i), origin))
	}
	if s.PasskeyDomain != "" && !sites.IsDomain(s.PasskeyDomain) {
		errs = append(errs, configs.Invalid("passkey_domain", "must be a domain in lower case, such as example.com, without a scheme or a port"))
	} else if s.PasskeyDomain != "" && s.URL != "" && !sites.IsInDomain(s.URL, s.PasskeyDomain) {
		errs = append(errs, configs.Invalid("passkey_domain", "must be the host of user.url or a domain above it, or browsers refuse it"))
	}
	return errors.Join(errs...)
}

func validateOrigin(key, value string) error {
	if !sites.IsOrigin(value) {
		return configs.Invalid(key, "must be an address such as https://shop.example.com, in Punycode, without a path, a user name or *")
	}
	return nil
}

// publicURL implements user.PublicURL.
type publicURL struct{ settings *Settings }

func (p publicURL) GetPublicURL(context.Context, struct{}) (user.PublicURLReply, error) {
	return user.PublicURLReply{URL: p.settings.mailSettings().URL}, nil
}
