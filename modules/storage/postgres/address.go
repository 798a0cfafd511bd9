package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// beforeServer is an @ that ends a password rather than being part of a name: a host with a port or a database follows.
var beforeServer = regexp.MustCompile(`@[^&]*[:/]`)

// readAddress parses a URL if it is clear which parts of it are passwords, and returns nil otherwise. A password with a character that
// should be percent-encoded can pass for a port, a database or a parameter, and errors print those.
func readAddress(text string) *url.URL {
	scheme, rest, _ := strings.Cut(strings.ReplaceAll(text, "#", "%23"), "://") // libpq knows no fragments
	end := strings.IndexAny(rest+"/", "/?")
	server, more := rest[:end], rest[end:]
	path, query, _ := strings.Cut(more, "?")
	// An @ in a name is encoded, or the driver could take it for the end of the user.
	u, err := url.Parse(scheme + "://" + server + strings.ReplaceAll(more, "@", "%40"))
	switch {
	case err != nil || !strings.HasPrefix(text[len(u.Scheme):], "://"),
		beforeServer.MatchString(cmp.Or(path, query)),
		u.User == nil && strings.Contains(server, ":") && strings.Contains(path, "@"):
		return nil
	}
	for _, parameter := range parameters(u) {
		if key, _, has := strings.Cut(parameter, "="); !has || strings.Contains(key, "%40") {
			return nil
		}
	}
	return u
}

// parameters returns those of an address as they were written.
func parameters(u *url.URL) []string {
	return strings.FieldsFunc(u.RawQuery, func(r rune) bool { return r == '&' })
}

// addressOf returns u as text, with more parameters.
func addressOf(u url.URL, more ...string) string {
	u.RawQuery = strings.Join(append(parameters(&u), more...), "&")
	// String leaves the slashes out where neither a host nor a database follows.
	return u.Scheme + "://" + strings.TrimPrefix(strings.TrimPrefix(u.String(), u.Scheme+":"), "//")
}

// isSecret reports whether a parameter is password, sslpassword or the like.
func isSecret(parameter string) bool {
	key, _, _ := strings.Cut(parameter, "=")
	key, err := url.QueryUnescape(key)
	key = strings.ToLower(key)
	return err != nil || strings.Contains(key, "password") || strings.Contains(key, "secret")
}

// Redact returns an address without its passwords, fit for a command that finds them in PGPASSWORD or ~/.pgpass. It returns "(unreadable)"
// for other text, which may have a password anywhere.
func Redact(text string) string {
	u := readAddress(text)
	if u == nil {
		return "(unreadable)"
	}
	if u.User != nil {
		u.User = url.User(u.User.Username())
	}
	u.RawQuery = strings.Join(slices.DeleteFunc(parameters(u), isSecret), "&")
	return addressOf(*u)
}

// HasPassword reports whether an address has a password in it.
func HasPassword(text string) bool {
	u := readAddress(text)
	if u == nil {
		return false
	}
	_, has := u.User.Password()
	return has || slices.ContainsFunc(parameters(u), isSecret)
}

// parseConfig has the driver read an address. The driver's errors quote parts of it, so they come from the address without passwords.
func parseConfig(address string) (*pgx.ConnConfig, error) {
	c, err := pgx.ParseConfig(address)
	if err == nil {
		return c, nil
	}
	if _, err = pgx.ParseConfig(Redact(address)); err == nil {
		err = errors.New("its password has characters that must be percent-encoded")
	}
	return nil, fmt.Errorf("read the address of the database: %w", err)
}
