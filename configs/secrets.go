package configs

import (
	"regexp"
	"strings"
)

// HideSecrets returns text with *** for the secrets that it recognises by their form: credentials in URLs and database addresses, join tokens,
// cluster secrets, API keys, secrets of webhooks, signed access tokens and private keys. It is for errors and log lines, which may
// repeat whatever a user typed in the wrong place.
func HideSecrets(text string) string {
	if strings.Contains(text, "://") {
		text = anyURL.ReplaceAllStringFunc(text, hideInURL)
	}
	for _, s := range secretForms {
		if strings.Contains(text, s.mark) {
			text = s.form.ReplaceAllString(text, "${1}"+hidden+"${2}")
		}
	}
	return text
}

// secretForms have their secret between two groups. The mark spares most texts the search.
var secretForms = []struct {
	mark string
	form *regexp.Regexp
}{
	{"hln1.", regexp.MustCompile(`(hln1\.)[a-z2-7]{8,}()`)},
	{"hlns1.", regexp.MustCompile(`(hlns1\.)[a-z2-7]{8,}()`)},
	{"holon_", regexp.MustCompile(`(holon_[a-z0-9]{16}_)[a-z0-9]{16,}()`)},
	{"whsec_", regexp.MustCompile(`(whsec_)[A-Za-z0-9+/=]{8,}()`)},
	{".eyJ", regexp.MustCompile(`(eyJ[\w-]+\.eyJ[\w-]+\.)[\w-]+()`)},
	{"-----BEGIN ", regexp.MustCompile(`(?s)(-----BEGIN [A-Z ]*(?:PRIVATE KEY|SECRET)-----).+?(-----END |"|$)`)},
	// host=db password=x, as libpq takes it
	{"password", pairOf(`(?:ssl)?password`)},
	{"oauth_client_secret", pairOf(`oauth_client_secret`)},
	{"scram_", pairOf(`scram_\w+_key`)},
	// user:password@host:port or user:password@host/database, without a scheme
	{"@", regexp.MustCompile(`((?:^|[\s"'=])[\w.-]+:)[^\s"/][^\s"]*(@[\w.-]+(?::\d|/))`)},
}

func pairOf(key string) *regexp.Regexp {
	return regexp.MustCompile(`((?:^|[\s"'])` + key + `(?: += *|=))(?:'(?:[^'\\]|\\+.)*'|(?:\\+ |[^\s"])+)()`)
}

var (
	// anyURL ends at a blank, or at the closing quote where it is quoted.
	anyURL = regexp.MustCompile(`"\w+://(?:[^"\\\n]|\\.)*|\w+://[^\s"]*`)
	// plainHost begins what follows the scheme of a URL without credentials.
	plainHost = regexp.MustCompile(`^(?:\[[^\]@]*\]|[^:@/?#\s]*)(?::\d*)?(?:[/?#\s]|…?$)`)
	// secretParameter is in the query of a URL.
	secretParameter = parameterEnding("key|token|secret|password|auth|credential|signature|sig", "&#")
	// databaseParameter is the same for PostgreSQL, whose sslkey and require_auth are no secrets, and whose URLs have no fragment.
	databaseParameter = parameterEnding(`secret|password|scram_\w+_key`, "&")
	// beforeServer ends the password in a database's URL: it is before the query, or a host with a port or a database follows.
	beforeServer = regexp.MustCompile(`^[^?]*@|^[^/]*@[^&]*[:/]`)
)

func parameterEnding(words, ends string) *regexp.Regexp {
	return regexp.MustCompile(`(?i)([?&][\w.-]*(?:` + words + `)=)[^` + ends + `\s']*[^` + ends + `\s':,;)]`)
}

// hideInURL goes by the text alone, as a mistyped URL does not parse: a password may have any character, and a long one may have been cut off.
func hideInURL(url string) string {
	scheme, rest, _ := strings.Cut(url, "://")
	database, parameter := strings.Contains(scheme, "postgres"), secretParameter
	if database {
		parameter = databaseParameter
	}
	end := strings.LastIndexByte(rest, '@')
	credentials := !plainHost.MatchString(rest) || database && beforeServer.MatchString(rest)
	if end < 0 {
		end = strings.LastIndex(rest, "…")
	}
	if end >= 0 && credentials {
		user, _, hasPassword := strings.Cut(rest[:end], ":")
		switch {
		case !database: // elsewhere the user may be a token
			rest = hidden + rest[end:]
		case hasPassword:
			rest = user + ":" + hidden + rest[end:]
		}
	}
	return scheme + "://" + parameter.ReplaceAllString(rest, "${1}"+hidden)
}
