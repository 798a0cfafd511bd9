package configs

import (
	"regexp"
	"strings"
)

// secretMask stands for a secret in every output.
const secretMask = "***"

// HideSecrets returns text with *** for the secrets that it recognises by their form: credentials in URLs and database addresses, join tokens,
// cluster secrets, API keys, secrets of webhooks, signed access tokens and private keys. It is for errors and log lines, which may
// repeat whatever a user typed in the wrong place.
func HideSecrets(text string) string {
	if strings.Contains(text, "://") {
		text = urlPattern.ReplaceAllStringFunc(text, hideInURL)
	}
	for _, s := range secretPatterns {
		if strings.Contains(text, s.marker) {
			text = s.form.ReplaceAllString(text, "${1}"+secretMask+"${2}")
		}
	}
	return text
}

// secretPatterns have their secret between two groups. The mark spares most texts the search.
var secretPatterns = []struct {
	marker string
	form   *regexp.Regexp
}{
	{"hln1.", regexp.MustCompile(`(hln1\.)[a-z2-7]{8,}()`)},
	{"hlns1.", regexp.MustCompile(`(hlns1\.)[a-z2-7]{8,}()`)},
	{"holon_", regexp.MustCompile(`(holon_[a-z0-9]{16}_)[a-z0-9]{16,}()`)},
	{"whsec_", regexp.MustCompile(`(whsec_)[A-Za-z0-9+/=]{8,}()`)},
	{".eyJ", regexp.MustCompile(`(eyJ[\w-]+\.eyJ[\w-]+\.)[\w-]+()`)},
	{"-----BEGIN ", regexp.MustCompile(`(?s)(-----BEGIN [A-Z ]*(?:PRIVATE KEY|SECRET)-----).+?(-----END |"|$)`)},
	// host=db password=x, as libpq takes it
	{"password", keyValuePattern(`(?:ssl)?password`)},
	{"oauth_client_secret", keyValuePattern(`oauth_client_secret`)},
	{"scram_", keyValuePattern(`scram_\w+_key`)},
	// user:password@host:port or user:password@host/database, without a scheme
	{"@", regexp.MustCompile(`((?:^|[\s"'=])[\w.-]+:)[^\s"/][^\s"]*(@[\w.-]+(?::\d|/))`)},
}

func keyValuePattern(key string) *regexp.Regexp {
	return regexp.MustCompile(`((?:^|[\s"'])` + key + `(?: += *|=))(?:'(?:[^'\\]|\\+.)*'|(?:\\+ |[^\s"])+)()`)
}

var (
	// urlPattern ends at a blank, or at the closing quote where it is quoted.
	urlPattern = regexp.MustCompile(`"\w+://(?:[^"\\\n]|\\.)*|\w+://[^\s"]*`)
	// hostWithoutUserPattern begins what follows the scheme of a URL without credentials.
	hostWithoutUserPattern = regexp.MustCompile(`^(?:\[[^\]@]*\]|[^:@/?#\s]*)(?::\d*)?(?:[/?#\s]|…?$)`)
	// secretParameterPattern is in the query of a URL.
	secretParameterPattern = parameterPattern("key|token|secret|password|auth|credential|signature|sig", "&#")
	// databaseParameterPattern is the same for PostgreSQL, whose sslkey and require_auth are no secrets, and whose URLs have no fragment.
	databaseParameterPattern = parameterPattern(`secret|password|scram_\w+_key`, "&")
	// databaseUserPattern ends the password in a database's URL: it is before the query, or a host with a port or a database follows.
	databaseUserPattern = regexp.MustCompile(`^[^?]*@|^[^/]*@[^&]*[:/]`)
)

func parameterPattern(suffixes, terminators string) *regexp.Regexp {
	return regexp.MustCompile(`(?i)([?&][\w.-]*(?:` + suffixes + `)=)[^` + terminators + `\s']*[^` + terminators + `\s':,;)]`)
}

// hideInURL goes by the text alone, as a mistyped URL does not parse: a password may have any character, and a long one may have been cut off.
func hideInURL(url string) string {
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
		case !database: // elsewhere the user may be a token
			afterScheme = secretMask + afterScheme[end:]
		case hasPassword:
			afterScheme = user + ":" + secretMask + afterScheme[end:]
		}
	}
	return scheme + "://" + parameter.ReplaceAllString(afterScheme, "${1}"+secretMask)
}
