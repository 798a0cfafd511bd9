package sites_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/org"
	"holon/modules/user"
	"holon/modules/user/internal/sites"
	"holon/transport/status"
)

// registered stands in for the org module. The account "member" counts as a member of only the host's organisation.
type registered map[string]org.HostInfo

func (r registered) FindHost(_ context.Context, q org.HostQuery) (org.HostInfo, error) {
	info, ok := r[q.Host]
	info.IsRegistered, info.IsOnlyOrg = ok, ok && q.User == "member"
	return info, nil
}

var hosts = registered{"south.example.com": {}, "north.orgs.test": {IsInDomain: true}, "customer.test": {}, "notexample.com": {}}

func localURL() string { return "http://127.0.0.1:8080" }

func TestFind(t *testing.T) {
	t.Parallel()
	production := sites.Settings{URL: "https://Example.com:443/", Origins: []string{"http://shop.test:81", "https://[2001:DB8::1]"}}
	for name, c := range map[string]struct {
		settings sites.Settings
		// want has the origin and the passkey domain of each known host.
		want    map[string]string
		unknown []string
	}{
		"production": {
			settings: production,
			want: map[string]string{
				"":                     "https://example.com example.com",
				"EXAMPLE.com.:443":     "https://example.com example.com",
				"example.com:6666":     "https://example.com example.com",
				"shop.test:81":         "http://shop.test:81 shop.test",
				"[2001:db8::1]":        "https://[2001:db8::1] ",
				"south.example.com:99": "https://south.example.com example.com",
				"notexample.com":       "https://notexample.com notexample.com",
			},
			unknown: []string{"west.example.com", "localhost", "127.0.0.1:8080", "example.com@evil.test", "example.com:1@evil.test",
				"example.com/x", "example.com:99999", ":443", "example.com\x00", strings.Repeat("a.", 200) + "example.com"},
		},
		"a passkey domain above the site": {
			settings: sites.Settings{URL: "https://app.example.com:8443", PasskeyDomain: "example.com"},
			want: map[string]string{
				"":                  "https://app.example.com:8443 example.com",
				"south.example.com": "https://south.example.com:8443 example.com",
			},
		},
		"only user.mail.url": {
			settings: sites.Settings{MailURL: "https://example.com:8443/api", Origins: []string{"https://shop.test"}},
			want:     map[string]string{"shop.test": "https://shop.test shop.test", "customer.test": "https://customer.test:8443 customer.test"},
			unknown:  []string{"", "example.com:8443"},
		},
		"no address": {unknown: []string{"", "customer.test", "localhost"}},
		"development": {
			settings: sites.Settings{LocalURL: localURL},
			want: map[string]string{
				"":                     "http://127.0.0.1:8080 ",
				"localhost:9000":       "http://localhost:9000 localhost",
				"south.localhost:9000": "http://south.localhost:9000 south.localhost",
				"[::1]:9000":           "http://[::1]:9000 ",
				"customer.test:9000":   "http://customer.test:8080 customer.test",
			},
			unknown: []string{"evil.test", "localhost.evil.test", "evil.test/.localhost", "evil.test#.localhost", "192.0.2.1:8080", "[::1%25a]"},
		},
		"development behind TLS": {
			settings: sites.Settings{URL: "https://localhost:8443", LocalURL: localURL},
			want: map[string]string{
				"south.localhost:8443": "https://south.localhost:8443 south.localhost",
				"localhost:8080":       "http://localhost:8080 localhost",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sites.New(c.settings, hosts)
			for host, want := range c.want {
				site, err := s.Find(t.Context(), host)
				require.NoError(t, err, host)
				require.Equal(t, want, site.Origin+" "+site.PasskeyDomain, host)
			}
			for _, host := range c.unknown {
				_, err := s.Find(t.Context(), host)
				require.ErrorIs(t, err, sites.ErrUnknownSite, host)
			}
		})
	}
	require.Equal(t, []string{"https://example.com", "http://shop.test:81", "https://[2001:db8::1]"}, sites.New(production, nil).Origins())
}

func TestTrusts(t *testing.T) {
	t.Parallel()
	s := sites.New(sites.Settings{URL: "https://example.com"}, hosts)
	for origin, want := range map[string]struct{ outsider, member bool }{
		"https://example.com":         {true, true},
		"https://south.example.com":   {true, true},
		"https://north.orgs.test":     {true, true},
		"https://customer.test":       {false, true},
		"https://notexample.com":      {false, true},
		"https://removed.example.com": {false, false},
		"http://localhost":            {false, false},
		"":                            {false, false},
	} {
		for account, want := range map[string]bool{"": want.outsider, "outsider": want.outsider, "member": want.member} {
			isTrusted, err := s.Trusts(t.Context(), sites.Site{Origin: origin}, user.User{ID: account})
			require.NoError(t, err)
			require.Equal(t, want, isTrusted, "%s for %q", origin, account)
		}
		isTrusted, err := s.Trusts(t.Context(), sites.Site{Origin: origin}, user.User{ID: "member", Roles: []string{"admin"}})
		require.NoError(t, err)
		require.Equal(t, want.outsider, isTrusted, "%s for a member with a role in the program", origin)
	}
}

func TestLinkOriginInDevelopment(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ mailURL, host, want string }{
		{host: "localhost:9000", want: "http://localhost:9000"},
		{host: "", want: ""},
		{mailURL: "http://localhost:5173", host: "127.0.0.1:8080", want: ""},
		{mailURL: "http://localhost:5173", host: "south.localhost:9000", want: "http://south.localhost:9000"},
	} {
		s := sites.New(sites.Settings{MailURL: row.mailURL, LocalURL: localURL}, nil)
		origin, err := s.LinkOrigin(t.Context(), row.host, user.User{ID: "ada"})
		require.NoError(t, err)
		require.Equal(t, row.want, origin, "%+v", row)
	}
}

type outage struct{}

func (outage) FindHost(context.Context, org.HostQuery) (org.HostInfo, error) {
	return org.HostInfo{}, status.New(status.Unavailable, "", "no instance")
}

func TestOutageOfOrgModule(t *testing.T) {
	t.Parallel()
	s := sites.New(sites.Settings{URL: "https://example.com"}, outage{})
	_, err := s.Find(t.Context(), "example.com")
	require.NoError(t, err)
	_, err = s.Find(t.Context(), "south.example.com")
	require.Equal(t, status.Unavailable, status.CodeOf(err))
	isTrusted, err := s.Trusts(t.Context(), sites.Site{Origin: "https://south.example.com"}, user.User{ID: "member"})
	require.Equal(t, status.Unavailable, status.CodeOf(err))
	require.False(t, isTrusted)
}
