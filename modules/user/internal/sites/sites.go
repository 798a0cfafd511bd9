// Package sites knows the addresses at which users sign in: those in the settings, and the host names of organisations. A request only
// selects one of them, because its client can name any host. The package is internal to the user module.
package sites

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"holon/modules/org"
	"holon/modules/user"
	"holon/transport/status"
)

// ErrUnknownSite is the error for a host that is neither configured nor registered.
var ErrUnknownSite = status.New(status.NotFound, "unknown_site", "the request's host is not a known address of this site").
	With(status.DetailHint, "the operator must set user.url to the site's public address, or add this one to user.origins")

// Site is an address at which users sign in.
type Site struct {
	// Origin is spelled as browsers do, such as https://south.example.com.
	Origin string
	// PasskeyDomain is WebAuthn's RP ID on this site. It is empty for an IP address, where passkeys do not work.
	PasskeyDomain string
}

// Host returns the site's host, with its port if it has one.
func (s Site) Host() string {
	_, host, _ := strings.Cut(s.Origin, "://")
	return host
}

// Settings has the validated settings user.url, user.mail.url, user.origins and user.passkey_domain. Each may be empty.
type Settings struct {
	URL, MailURL  string
	Origins       []string
	PasskeyDomain string
	// LocalURL returns the node's own address, which is known only after its start. It is nil except in development and in tests.
	LocalURL func() string
}

// Sites finds the site of a request. Its methods with a context may call the org module, so call them outside a transaction.
type Sites struct {
	public, mail  origin
	configured    []origin
	passkeyDomain string // may be empty
	pathPrefix    string
	localURL      func() string
	hosts         org.Hosts
}

// New returns the sites. hosts is nil in a program without the org module.
func New(settings Settings, hosts org.Hosts) *Sites {
	s := &Sites{
		public: originOf(settings.URL), mail: originOf(settings.MailURL), passkeyDomain: settings.PasskeyDomain,
		localURL: settings.LocalURL, hosts: hosts,
	}
	if mailURL, err := url.Parse(settings.MailURL); err == nil {
		s.pathPrefix = strings.TrimRight(mailURL.EscapedPath(), "/")
	}
	for _, address := range slices.Concat([]string{settings.URL}, settings.Origins) {
		if o := originOf(address); o != (origin{}) && !slices.Contains(s.configured, o) {
			s.configured = append(s.configured, o)
		}
	}
	return s
}

// Main returns the site of user.url. Without that setting, only a node in development has one: its own address.
func (s *Sites) Main() (Site, bool) {
	main := cmp.Or(s.public, s.local())
	if main == (origin{}) {
		return Site{}, false
	}
	return s.siteAt(main), true
}

// PathPrefix returns the path of user.mail.url without a final slash. A proxy serves holon below that path, on every site.
func (s *Sites) PathPrefix() string { return s.pathPrefix }

// Origins returns the origins of user.url and user.origins.
func (s *Sites) Origins() []string {
	origins := make([]string, len(s.configured))
	for i, o := range s.configured {
		origins[i] = o.String()
	}
	return origins
}

// ImpliedPasskeyDomain returns the host of user.url, if that is the domain of passkeys only because user.passkey_domain is empty.
func (s *Sites) ImpliedPasskeyDomain() (string, bool) {
	return s.public.name, s.passkeyDomain == "" && IsDomain(s.public.name)
}

// HasPasskeyDomain reports whether the passkeys of a domain work at user.url or at one of user.origins.
func (s *Sites) HasPasskeyDomain(domain string) bool {
	return slices.ContainsFunc(s.configured, func(o origin) bool { return s.siteAt(o).PasskeyDomain == domain })
}

// Find returns the site of a host from web.HostOf, or the main site for "". Errors: ErrUnknownSite, and those of the org module.
func (s *Sites) Find(ctx context.Context, host string) (Site, error) {
	if main, ok := s.Main(); ok && host == "" {
		return main, nil
	}
	name, port, ok := splitHost(host)
	if !ok {
		return Site{}, s.unknownSiteError()
	}
	if o, ok := s.findOwn(name, port); ok {
		return s.siteAt(o), nil
	}
	base := cmp.Or(s.public, s.mail, s.local())
	if base == (origin{}) {
		return Site{}, s.unknownSiteError()
	}
	info, err := s.findHost(ctx, name, "")
	if err != nil {
		return Site{}, err
	}
	if !info.IsRegistered {
		return Site{}, s.unknownSiteError()
	}
	return s.siteAt(newOrigin(base.scheme, name, base.port)), nil
}

// unknownSiteError returns ErrUnknownSite in words that name the main site, if there is one.
func (s *Sites) unknownSiteError() error {
	main, ok := s.Main()
	if !ok {
		return ErrUnknownSite
	}
	named := *ErrUnknownSite
	named.Message = "this works only at the site's own addresses, such as " + main.Origin
	return &named
}

// Trusts reports whether a site may get a secret of an account, such as a reset link. A customer may control the DNS of their
// organisation's host name in a foreign domain, and request that secret without the account's owner. So it goes there
// only if the account has no rights outside of that organisation. account is zero for one that does not exist yet.
func (s *Sites) Trusts(ctx context.Context, site Site, account user.User) (bool, error) {
	o := originOf(site.Origin)
	if _, ok := s.findOwn(o.name, o.port); ok {
		return true, nil
	}
	info, err := s.findHost(ctx, o.name, account.ID)
	if err != nil {
		return false, err
	}
	isInOwnDomain := info.IsInDomain || slices.ContainsFunc(s.configured, func(own origin) bool { return isAtOrBelow(o.name, own.name) })
	return info.IsRegistered && (isInOwnDomain || info.IsOnlyOrg && len(account.Roles) == 0), nil
}

// LinkOrigin returns the origin for a link that is mailed to an account after a request to a host. It returns "" if the link must use
// the configured address.
func (s *Sites) LinkOrigin(ctx context.Context, host string, account user.User) (string, error) {
	name, port, ok := splitHost(host)
	if !ok || !s.isConfigured(name, port) && s.standsForMailURL(name) {
		return "", nil
	}
	site, err := s.Find(ctx, host)
	if errors.Is(err, ErrUnknownSite) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	isTrusted, err := s.Trusts(ctx, site, account)
	if !isTrusted {
		return "", err
	}
	return site.Origin, nil
}

func (s *Sites) isConfigured(name, port string) bool {
	return slices.ContainsFunc(s.configured, func(o origin) bool { return o.hasHost(name, port) })
}

// standsForMailURL reports whether a host name means the configured address of links. So does localhost, because a front end's
// development server puts that name into the requests that it passes on.
func (s *Sites) standsForMailURL(name string) bool {
	base := cmp.Or(s.mail, s.public)
	return base != origin{} && (name == base.name || isLocalhost(name))
}

// findOwn returns the origin of a host that is configured, or that is this machine during development.
func (s *Sites) findOwn(name, port string) (origin, bool) {
	for _, o := range s.configured {
		if o.hasHost(name, port) {
			return o, true
		}
	}
	if s.localURL != nil && isLoopback(name) {
		return s.localOrigin(name, port), true
	}
	for _, o := range slices.Concat(s.configured, []origin{s.local()}) {
		if o.name == name && name != "" { // a proxy may drop or change the port
			return o, true
		}
	}
	return origin{}, false
}

// localOrigin keeps the browser's port, which may be that of another replica or of a proxy. Only user.url can say that it has TLS.
func (s *Sites) localOrigin(name, port string) origin {
	if isLoopback(s.public.name) && port == s.public.port {
		return newOrigin(s.public.scheme, name, port)
	}
	return newOrigin("http", name, port)
}

// local returns the node's own origin during development, and else the zero origin.
func (s *Sites) local() origin {
	if s.localURL == nil {
		return origin{}
	}
	return originOf(s.localURL())
}

func (s *Sites) findHost(ctx context.Context, name, accountID string) (org.HostInfo, error) {
	if s.hosts == nil {
		return org.HostInfo{}, nil
	}
	return s.hosts.FindHost(ctx, org.HostQuery{Host: name, User: accountID})
}

func (s *Sites) siteAt(o origin) Site {
	site := Site{Origin: o.String()}
	mainDomain := cmp.Or(s.passkeyDomain, s.public.name)
	switch {
	case !IsDomain(o.name):
	case isAtOrBelow(o.name, mainDomain):
		site.PasskeyDomain = mainDomain
	default:
		site.PasskeyDomain = o.name
	}
	return site
}
