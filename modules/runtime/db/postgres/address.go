package postgres

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// address is a parsed connection string in one of libpq's two forms: a URL, or key=value pairs. The driver's own parser is not enough,
// because it reveals neither which parameters were given nor where the passwords are. To protect passwords, no error in this file
// quotes the string.
type address struct {
	// scheme is the URL's scheme. It is empty for the key=value form.
	scheme string
	// urlPrefix is the part of a URL between the scheme and the query, without the password.
	urlPrefix  string
	parameters []parameter
}

// parameter is one parameter of a PostgreSQL connection string. text is its key=value form, for printing. text is empty for the parts
// of a URL before the "?", such as the host.
type parameter struct{ key, value, text string }

var (
	schemePattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*://`)
	// hostPortPattern matches a host or an IPv6 address in brackets, with an optional port.
	hostPortPattern = regexp.MustCompile(`^(?:\[([^\]]+)\]|([^:\[\]]*))(?::(\d*))?$`)
	// atBeforeHostPattern matches an @ that is followed by a host and a port or database, as in "@db:5432" or "@db/shop". Such an @
	// marks the end of a password.
	atBeforeHostPattern = regexp.MustCompile(`@[^&]*[:/]`)
	// lastKeyPattern captures the key of the last query parameter in a text.
	lastKeyPattern = regexp.MustCompile(`[?&](\w+)=[^&]*$`)
	// keyValuePattern matches the first key=value pair of a string. A value is in quotes or ends at white space, and a backslash
	// escapes the next character.
	keyValuePattern = regexp.MustCompile(`(?s)^([^=\s]+)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|((?:[^'\s\\]|\\.)(?:[^\s\\]|\\.)*)?\\?(?:\s|$))`)
	escapePattern   = regexp.MustCompile(`(?s)\\(.)`)
	// strayPasswordPattern matches a password inside the value of another parameter, as in "host= password=x" or
	// "dbname=postgres://ada:x@db".
	strayPasswordPattern = regexp.MustCompile(`(?i)(?:^|[^\w.])(?:ssl)?password\s*=|://[^/]*:.*@`)

	errNoAddress    = errors.New(`use postgres://user@host:5432/name or "host=HOST user=USER dbname=NAME"`)
	errAmbiguousURL = errors.New("in a URL, write the characters / % & and @ of a password or a name as %2F %25 %26 and %40")
)

// parseAddress parses a connection string, and rejects it if it is unclear which parts are passwords. A password with an unescaped
// character could otherwise be mistaken for a port, a database or a parameter, and appear in error messages.
func parseAddress(text string) (a address, err error) {
	trimmed := strings.TrimSpace(text) // text from a file often has white space around it; a URL encodes its own spaces
	if scheme := schemePattern.FindString(trimmed); scheme != "" {
		a, err = parseURL(strings.ToLower(strings.TrimSuffix(scheme, "://")), trimmed[len(scheme):])
	} else {
		a, err = parseKeyValues(text)
	}
	for _, p := range a.parameters {
		switch {
		case strings.ContainsRune(p.key+p.value, 0):
			err = errors.New("it has a NUL")
		case !p.isSecret() && strayPasswordPattern.MatchString(p.value):
			err = errors.New("a password is inside the value of another parameter: check for an empty value or a missing separator before it")
		}
	}
	return a, err
}

// parseKeyValues parses a connection string such as "host=db dbname='my shop'".
func parseKeyValues(text string) (a address, err error) {
	const blanks = " \t\n\v\f\r"
	for text = strings.TrimLeft(text, blanks); text != ""; text = strings.TrimLeft(text, blanks) {
		m := keyValuePattern.FindStringSubmatch(text)
		if m == nil || !isLibpqParameter(m[1]) {
			break
		}
		p := parameter{key: m[1], value: escapePattern.ReplaceAllString(m[2]+m[3], "$1")}
		p.text = p.key + "=" + quoteValue(p.value)
		a.parameters, text = append(a.parameters, p), text[len(m[0]):]
	}
	switch {
	case len(a.parameters) == 0:
		return a, errNoAddress
	case text != "":
		return a, fmt.Errorf("what follows %s is not key=value with a key that libpq knows: put a value with blanks in single quotes",
			a.parameters[len(a.parameters)-1].key)
	}
	return a, nil
}

// quoteValue quotes a value for the key=value form, if necessary.
func quoteValue(value string) string {
	if value != "" && !strings.ContainsAny(value, " \t\n\v\f\r'\\") {
		return value
	}
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(value) + "'"
}

// parseURL parses the part of a URL after the scheme: user:password@host:port,host:port/database?key=value&key=value.
func parseURL(scheme, remainder string) (address, error) {
	credentials, remainder, hasUser := cutCredentials(remainder)
	user, password, _ := strings.Cut(credentials, ":")
	remainder, query, _ := strings.Cut(remainder, "?")
	servers, database, hasPath := strings.Cut(remainder, "/")
	if atBeforeHostPattern.MatchString(database) || !hasPath && atBeforeHostPattern.MatchString(query) ||
		!hasUser && strings.Contains(servers, ":") && strings.Contains(database, "@") {
		return address{}, errAmbiguousURL
	}
	var hosts, ports []string
	for hostPort := range strings.SplitSeq(servers, ",") {
		m := hostPortPattern.FindStringSubmatch(hostPort)
		if m == nil {
			return address{}, fmt.Errorf("a server is not HOST:PORT or [IPV6]:PORT; %w", errAmbiguousURL)
		}
		hosts, ports = append(hosts, m[1]+m[2]), append(ports, m[3])
	}
	// Encode each @ in a name, so that libpq parses the printed address in the same way.
	encode := strings.NewReplacer("@", "%40").Replace
	a := address{scheme: scheme, urlPrefix: encode(remainder)}
	if user != "" {
		a.urlPrefix = encode(user) + "@" + a.urlPrefix
	}
	a.parameters = slices.DeleteFunc([]parameter{
		{key: "user", value: user}, {key: "password", value: password}, {key: "dbname", value: database},
		{key: "host", value: strings.Join(hosts, ",")}, {key: "port", value: strings.Join(ports, ",")},
	}, func(p parameter) bool { return p.value == "" })
	for text := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' }) {
		key, value, hasValue := strings.Cut(text, "=")
		if !hasValue || key == "" || strings.Contains(key, "@") || !isLibpqParameter(key) && atBeforeHostPattern.MatchString(value) {
			return address{}, fmt.Errorf("a parameter is not key=value; %w", errAmbiguousURL)
		}
		a.parameters = append(a.parameters, parameter{key, value, encode(text)})
	}
	for i, p := range a.parameters {
		key, badKey := url.PathUnescape(p.key)
		value, badValue := url.PathUnescape(p.value)
		if badKey != nil || badValue != nil {
			return address{}, errAmbiguousURL
		}
		a.parameters[i].key, a.parameters[i].value = key, value
	}
	return a, nil
}

// cutCredentials splits a URL at the @ that follows the user and the password. That is the last @ before the path or query. libpq uses
// the first @, which can leave an invalid host. An @ in a parameter does not count, as in postgres://db?user=ada@example.
func cutCredentials(text string) (credentials, remainder string, found bool) {
	beforePath, _, _ := strings.Cut(text, "/")
	first := strings.IndexByte(beforePath, '@')
	if first < 0 {
		return "", text, false
	}
	if start, _, isQuery := strings.Cut(text[:first], "?"); isQuery {
		if m := lastKeyPattern.FindStringSubmatch(text[:first]); !strings.Contains(start, ":") || m != nil && isLibpqParameter(m[1]) {
			return "", text, false
		}
	}
	servers, _, _ := strings.Cut(beforePath[first:], "?")
	last := first + strings.LastIndexByte(servers, '@')
	return text[:last], text[last+1:], true
}

// isSecret reports whether the parameter holds a secret, as password and sslpassword do.
func (p parameter) isSecret() bool {
	key := strings.ToLower(p.key)
	return strings.Contains(key, "password") || strings.Contains(key, "secret") || strings.HasPrefix(key, "scram_")
}

// redacted returns the address without its passwords.
func (a address) redacted() string {
	var texts []string
	for _, p := range a.parameters {
		if p.text != "" && !p.isSecret() {
			texts = append(texts, p.text)
		}
	}
	if a.scheme == "" {
		return strings.Join(texts, " ")
	}
	text := a.scheme + "://" + a.urlPrefix
	if len(texts) > 0 {
		text += "?" + strings.Join(texts, "&")
	}
	// Encode white space at the end, because parseAddress would trim it.
	trimmed := strings.TrimRightFunc(text, unicode.IsSpace)
	return trimmed + url.PathEscape(text[len(trimmed):])
}

// Redact returns a connection string without its passwords. The result still works if PGPASSWORD or ~/.pgpass supplies the password.
// Text that cannot be parsed could have a password anywhere, so Redact returns "(unreadable)" for it.
func Redact(text string) string {
	a, err := parseAddress(text)
	if err != nil {
		return "(unreadable)"
	}
	return a.redacted()
}

// HasPassword reports whether an address contains a password.
func HasPassword(text string) bool {
	a, err := parseAddress(text)
	return err == nil && slices.ContainsFunc(a.parameters, parameter.isSecret)
}
