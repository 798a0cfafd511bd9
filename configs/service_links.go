package configs

import (
	"regexp"
	"slices"
	"strings"
)

// Service links are variables that a container platform generates. Kubernetes sets them in each pod for every Service of the
// namespace, and docker run --link sets them for a linked container. The links of a Service named holon or holon-mail resemble
// settings: HOLON_PORT, HOLON_MAIL_SERVICE_HOST.

var (
	// linkPortPattern matches the variable for one port of a service. Only platforms generate such names.
	linkPortPattern = regexp.MustCompile(`^(\w+)_PORT_\d+_(?:TCP|UDP|SCTP)(?:_(ADDR|PORT|PROTO|START|END|PORT_START|PORT_END))?=(.*)$`)
	// linkSummaryPatterns match the variables that repeat the value of a port variable. The map's key is the suffix of that port
	// variable.
	linkSummaryPatterns = map[string]*regexp.Regexp{
		"":     regexp.MustCompile(`^(\w+)_PORT=((?:tcp|udp|sctp)://[\[\]0-9a-f.:]+:\d+)$`),
		"ADDR": regexp.MustCompile(`^(\w+)_SERVICE_HOST=([0-9a-f]*[.:][0-9a-f.:]+)$`),
		"PORT": regexp.MustCompile(`^(\w+)_SERVICE_PORT(?:_\w+)?=(\d+)$`),
	}
	// linkNamePattern matches the variable that holds the name of a Docker link: /container/alias.
	linkNamePattern = regexp.MustCompile(`^(\w+)_NAME=/[^/]+/([^/]+)$`)
)

// serviceLinks indexes the service links in an environment.
type serviceLinks struct {
	// ports holds the service, the suffix and the value of each port variable.
	ports map[[3]string]bool
	// containerPrefixes are the variable prefixes of Docker's links.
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
