// Package redact hides the secrets in errors, log lines and other output.
package redact

import (
	"regexp"
	"strings"
)

// Mask replaces a secret in all output.
const Mask = "***"

// Secrets replaces the secrets in text with ***. Use it for errors and log lines, which may repeat a secret that a user typed in
// the wrong place.
//
// It recognises secrets by their form: credentials in URLs and database addresses, join tokens, cluster secrets, API keys, webhook
// secrets, signed access tokens and private keys.
func Secrets(text string) string {
	if strings.Contains(text, "://") {
		text = urlPattern.ReplaceAllStringFunc(text, hideSecretsInURL)
	}
	for _, s := range secretPatterns {
		if strings.Contains(text, s.marker) {
			text = s.form.ReplaceAllString(text, "${1}"+Mask+"${2}")
		}
	}
	return text
}

// secretPatterns recognise secrets in text, such as tokens and private keys. In each pattern the secret lies between the two capture
// groups. To save time, a pattern runs only if the text contains the fixed string in marker.
var secretPatterns = []struct {
	marker string
	form   *regexp.Regexp
}{
	{"hln1.", regexp.MustCompile(`(hln1\.)[a-z2-7]{8,}()`)},
	{"hlns1.", regexp.MustCompile(`(hlns1\.)[a-z2-7]{8,}()`)},
	{"holon_", regexp.MustCompile(`(holon_[a-z0-9]{16}_)[a-z0-9]{16,}()`)},
	{"holonorg_", regexp.MustCompile(`(holonorg_[a-z0-9]{16}_)[a-z0-9]{16,}()`)},
	{"whsec_", regexp.MustCompile(`(whsec_)[A-Za-z0-9+/=]{8,}()`)},
	{".eyJ", regexp.MustCompile(`(eyJ[\w-]+\.eyJ[\w-]+\.)[\w-]+()`)},
	{"-----BEGIN ", regexp.MustCompile(`(?s)(-----BEGIN [A-Z ]*(?:PRIVATE KEY|SECRET)-----).+?(-----END |"|$)`)},
	// libpq's syntax: host=db password=x
	{"password", connectionStringPattern(`(?:ssl)?password`)},
	{"oauth_client_secret", connectionStringPattern(`oauth_client_secret`)},
	{"scram_", connectionStringPattern(`scram_\w+_key`)},
	// user:password@host:port or user:password@host/database, without a scheme
	{"@", regexp.MustCompile(`((?:^|[\s"'=])[\w.-]+:)[^\s"/][^\s"]*(@[\w.-]+(?::\d|/))`)},
}

// connectionStringPattern returns a pattern for key=value in a libpq connection string.
func connectionStringPattern(key string) *regexp.Regexp {
	return regexp.MustCompile(`((?:^|[\s"'])` + key + `(?: += *|=))(?:'(?:[^'\\]|\\+.)*'|(?:\\+ |[^\s"])+)()`)
}

var (
	// urlPattern matches a URL up to the next whitespace, or a quoted URL up to its closing quote.
	urlPattern = regexp.MustCompile(`"\w+://(?:[^"\\\n]|\\.)*|\w+://[^\s"]*`)
	// hostWithoutUserPattern matches the text after the scheme of a URL that has no credentials.
	hostWithoutUserPattern = regexp.MustCompile(`^(?:\[[^\]@]*\]|[^:@/?#\s]*)(?::\d*)?(?:[/?#\s]|…?$)`)
	// secretParameterPattern matches a query parameter that holds a secret.
	secretParameterPattern = queryParameterPattern("key|token|secret|password|auth|credential|signature|sig", "&#")
	// databaseParameterPattern matches a secret query parameter in a PostgreSQL URL. It does not match sslkey and require_auth, which
	// hold no secrets. A # in the value counts as part of the secret.
	databaseParameterPattern = queryParameterPattern(`secret|password|scram_\w+_key`, "&")
	// databaseUserPattern matches a database URL that contains credentials. An @ counts as the end of credentials if it comes before
	// the query, or if host:port or host/database follows it. Any other @ belongs to a query parameter.
	databaseUserPattern = regexp.MustCompile(`^[^?]*@|^[^/]*@[^&]*[:/]`)
)

// queryParameterPattern returns a pattern for a query parameter whose name ends in one of suffixes. The value ends at any of terminators.
func queryParameterPattern(suffixes, terminators string) *regexp.Regexp {
	return regexp.MustCompile(`(?i)([?&][\w.-]*(?:` + suffixes + `)=)[^` + terminators + `\s']*[^` + terminators + `\s':,;)]`)
}

// hideSecretsInURL masks the credentials and secret parameters of a URL. It does not use net/url, because the URL may be malformed: a
// password can contain any character, or be cut off.
func hideSecretsInURL(url string) string {
	scheme, afterScheme, _ := strings.Cut(url, "://")
	database, parameter := strings.Contains(scheme, "postgres"), secretParameterPattern
	if database {
		parameter = databaseParameterPattern
	}
	end := strings.LastIndexByte(afterScheme, '@')
	credentials := !hostWithoutUserPattern.MatchString(afterScheme) || database && databaseUserPattern.MatchString(afterScheme)
	if end < 0 {
		end = strings.LastIndex(afterScheme, "…")
	}
	if end >= 0 && credentials {
		user, _, hasPassword := strings.Cut(afterScheme[:end], ":")
		switch {
		case !database: // in other URLs the user name may be a token
			afterScheme = Mask + afterScheme[end:]
		case hasPassword:
			afterScheme = user + ":" + Mask + afterScheme[end:]
		}
	}
	return scheme + "://" + parameter.ReplaceAllString(afterScheme, "${1}"+Mask)
}
