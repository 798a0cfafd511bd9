package service

import (
	"context"
	"errors"
	"net"
	"net/url"
	"strings"

	"holon/modules/org"
)

// invitationPage returns the URL that an invitation's link opens, or "" if the site has no public address. hostName replaces the name in
// that address, unless it is empty.
func (s *Service) invitationPage(ctx context.Context, hostName string) (string, error) {
	page, err := url.Parse(s.config.InvitationPage)
	if err != nil || page.IsAbs() {
		return s.config.InvitationPage, err
	}
	address, err := s.publicURL(ctx)
	if err != nil || address == "" {
		return "", err
	}
	base, err := url.Parse(strings.TrimRight(address, "/") + "/")
	if err != nil {
		return "", err
	}
	if hostName != "" {
		base.Host = strings.TrimSuffix(hostName+":"+base.Port(), ":")
	}
	return base.ResolveReference(page).String(), nil
}

// publicURL returns org.url, or else the user module's address, or else the node's own during development.
func (s *Service) publicURL(ctx context.Context) (string, error) {
	if s.config.URL != "" {
		return s.config.URL, nil
	}
	site, err := s.site.GetPublicURL(ctx, struct{}{})
	if err == nil && site.URL == "" && s.config.LocalURL != nil {
		return s.config.LocalURL(), nil
	}
	return site.URL, err
}

// ownHostName returns hostName if the context's organisation has it, and else "".
func (s *Service) ownHostName(ctx context.Context, hostName string) (string, error) {
	id, err := org.Current.Of(ctx)
	if err != nil {
		return "", err
	}
	holder, err := s.FindAccess(ctx, org.AccessQuery{Host: hostName})
	if errors.Is(err, errOrgNotFound) || err == nil && holder.Org != id {
		return "", nil
	}
	return hostName, err
}

// hostNameOf returns the name in a request's host, as the module stores names, or "" if there is none.
func hostNameOf(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	name := strings.ToLower(strings.TrimSuffix(host, "."))
	if !IsHost(name) {
		return ""
	}
	return name
}
