package service

import (
	"context"
	"errors"
	"regexp"
	"strings"

	"golang.org/x/text/unicode/norm"

	"holon/modules/org"
	"holon/modules/org/internal/secret"
	"holon/transport/status"
)

var (
	hostPattern = regexp.MustCompile(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)*[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	accents     = regexp.MustCompile(`\p{Mn}`)
	notInLabel  = regexp.MustCompile(`[^a-z0-9]+`)
)

// IsHost reports whether a text is a host name in lower case, without a port.
func IsHost(text string) bool { return len(text) <= 253 && hostPattern.MatchString(text) }

// newLabel returns the first part of an organisation's own host name. Its random end keeps it from being taken or guessed.
func newLabel(name string) string {
	const maxStemLength, suffixLength = 30, 10
	stem := accents.ReplaceAllString(norm.NFKD.String(name), "")
	stem = notInLabel.ReplaceAllString(strings.ToLower(stem), "-")
	stem = strings.Trim(stem[:min(len(stem), maxStemLength)], "-")
	return strings.TrimPrefix(stem+"-"+secret.Random(suffixLength), "-")
}

// labelOf returns the label that a host name has below the configured domain, or "".
func (s *Service) labelOf(host string) string {
	label, parent, _ := strings.Cut(host, ".")
	if parent == "" || parent != s.config.Domain {
		return ""
	}
	return label
}

// FindHost implements org.Hosts.
func (s *Service) FindHost(ctx context.Context, r org.HostQuery) (org.HostInfo, error) {
	access, err := s.FindAccess(ctx, org.AccessQuery{Host: r.Host, User: r.User})
	if errors.Is(err, errOrgNotFound) {
		return org.HostInfo{}, nil
	}
	if err != nil {
		return org.HostInfo{}, err
	}
	isInDomain := s.config.Domain != "" && strings.HasSuffix("."+r.Host, "."+s.config.Domain)
	memberships, err := s.countOrgsOf(ctx, r.User)
	return org.HostInfo{IsRegistered: true, IsInDomain: isInDomain, IsOnlyOrg: access.IsMember && memberships == 1}, err
}

// ChangeHosts implements org.Operators.
func (s *Service) ChangeHosts(ctx context.Context, r org.HostsRequest) (hosts org.List[string], err error) {
	err = s.asOperator(ctx, r.Org, func(ctx context.Context) error {
		for _, host := range r.Remove {
			if err := s.removeHost(ctx, r.Org, strings.ToLower(host)); err != nil {
				return err
			}
		}
		for _, host := range r.Add {
			if err := s.addHost(ctx, r.Org, strings.ToLower(host)); err != nil {
				return err
			}
		}
		o, err := s.readOrg(ctx)
		hosts.Items = o.Hosts
		return err
	})
	return hosts, err
}

func (s *Service) addHost(ctx context.Context, id, host string) error {
	if !IsHost(host) {
		return status.New(status.Invalid, "", "%q is not a host name: leave out the scheme and the port, and use Punycode", host)
	}
	holders, err := s.selectTexts(org.Current.All(ctx),
		`SELECT org FROM hosts WHERE host = $1 UNION SELECT org FROM orgs WHERE label = $2`, host, s.labelOf(host))
	switch {
	case err != nil:
		return err
	case len(holders) == 0:
		return s.exec(ctx, `INSERT INTO hosts (host) VALUES ($1)`, host) // gateways keep no result for an unknown host name
	case holders[0] != id:
		return status.New(status.Conflict, "host_taken", "%s belongs to the organisation %s: remove it there first", host, holders[0])
	}
	return nil
}

func (s *Service) removeHost(ctx context.Context, id, host string) error {
	removed, err := s.selectTexts(ctx, `DELETE FROM hosts WHERE host = $1 RETURNING host`, host)
	if err != nil {
		return err
	}
	if len(removed) == 0 {
		return status.New(status.NotFound, "host_not_found", "%q was not added to the organisation %s", host, id)
	}
	return s.logChange(ctx)
}
