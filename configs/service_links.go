package configs

import (
	"regexp"
	"slices"
	"strings"
)

// Kubernetes gives each pod variables for every Service of its namespace, and docker run --link for a container. Those for a Service
// called holon or holon-mail look like settings: HOLON_PORT, HOLON_MAIL_SERVICE_HOST.

var (
	// linkPortPattern is a variable for one port of a service. No person writes those.
	linkPortPattern = regexp.MustCompile(`^(\w+)_PORT_\d+_(?:TCP|UDP|SCTP)(?:_(ADDR|PORT|PROTO|START|END|PORT_START|PORT_END))?=(.*)$`)
	// linkSummaryPatterns repeat the value of a port's variable with the given ending.
	linkSummaryPatterns = map[string]*regexp.Regexp{
		"":     regexp.MustCompile(`^(\w+)_PORT=((?:tcp|udp|sctp)://[\[\]0-9a-f.:]+:\d+)$`),
		"ADDR": regexp.MustCompile(`^(\w+)_SERVICE_HOST=([0-9a-f]*[.:][0-9a-f.:]+)$`),
		"PORT": regexp.MustCompile(`^(\w+)_SERVICE_PORT(?:_\w+)?=(\d+)$`),
	}
	// linkNamePattern is Docker's name of a link: /container/alias.
	linkNamePattern = regexp.MustCompile(`^(\w+)_NAME=/[^/]+/([^/]+)$`)
)

// serviceLinks is what an environment says of linked services.
type serviceLinks struct {
	// ports has service, ending and value of each variable for a port.
	ports map[[3]string]bool
	// containerPrefixes are the prefixes of Docker's links.
	containerPrefixes []string
}

func findServiceLinks(environ []string) serviceLinks {
	ls := serviceLinks{ports: map[[3]string]bool{}}
	for _, kv := range environ {
		if !strings.HasPrefix(kv, envPrefix) {
			continue
		}
		if m := linkPortPattern.FindStringSubmatch(kv); m != nil {
			ls.ports[[3]string(m[1:])] = true
		}
		if m := linkNamePattern.FindStringSubmatch(kv); m != nil && m[1] == strings.ToUpper(strings.ReplaceAll(m[2], "-", "_")) {
			ls.containerPrefixes = append(ls.containerPrefixes, m[1])
		}
	}
	return ls
}

// isLink reports whether a variable, given as NAME=value, is certainly a service link.
func (ls serviceLinks) isLink(kv string) bool {
	for ending, form := range linkSummaryPatterns {
		if m := form.FindStringSubmatch(kv); m != nil && ls.ports[[3]string{m[1], ending, m[2]}] {
			return true
		}
	}
	return linkPortPattern.MatchString(kv) || slices.ContainsFunc(ls.containerPrefixes, func(prefix string) bool {
		return strings.HasPrefix(kv, prefix+"_NAME=") || strings.HasPrefix(kv, prefix+"_ENV_")
	})
}

// mayBeLink reports whether a variable has the form of a service link. A setting's variable can have that form too.
func (ls serviceLinks) mayBeLink(kv string) bool {
	for _, form := range linkSummaryPatterns {
		if form.MatchString(kv) {
			return true
		}
	}
	return ls.isLink(kv)
}
