package tenancy

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Any string can be a key, but PostgreSQL takes neither NUL nor invalid UTF-8, and an entry of its indexes has at most 2,704 bytes. So a
// key is stored, sent and shown in its listed form, on both engines. That is the key itself unless the key does not fit.

const (
	// maxKeyBytes leaves room in an index entry for the tenant's 175 bytes, and for a name of MaxNameBytes.
	maxKeyBytes = 2048
	// MaxNameBytes limits the name of a topic, flow or subscriber, which shares an index entry with a key.
	MaxNameBytes = 255
	// maxForeignBytes limits text from an external system, because one index entry has a message's source and its ID.
	maxForeignBytes = 512

	// escapedSuffix follows a key that is percent-encoded.
	escapedSuffix = "~percent-encoded"
	// A shortened text has its first digestPrefixBytes bytes, digestSeparator and its SHA-256 digest.
	digestSeparator   = "~sha256:"
	digestPrefixBytes = 64
)

var shortenedPattern = regexp.MustCompile(`^.{0,64}` + digestSeparator + `[0-9a-f]{64}$`)

// ListedKey returns the listed form of an author's key. Different keys have different forms, so it must be applied exactly once.
func ListedKey(key string) string {
	if fits(key) && !isListedForm(key) {
		return key
	}
	if len(key) <= maxKeyBytes {
		if escaped := url.PathEscape(key) + escapedSuffix; fits(escaped) {
			return escaped
		}
	}
	return shortenKey(key)
}

// AsListed is like [ListedKey], for a key that may be in its listed form already, such as one from an operator.
func AsListed(key string) string {
	if fits(key) {
		return key
	}
	return ListedKey(key)
}

// OriginalKey is the reverse of [ListedKey]. It returns false for a key that was shortened.
func OriginalKey(listed string) (key string, isKnown bool) {
	if escaped, isEscaped := strings.CutSuffix(listed, escapedSuffix); isEscaped {
		if key, err := url.PathUnescape(escaped); err == nil {
			return key, true
		}
	}
	return listed, !isShortened(listed)
}

// Repair returns today's form of a stored key. Release 0.6 and earlier ones have stored every key as it was.
func Repair(stored string) string {
	if len(stored) <= maxKeyBytes && IsText(stored) {
		return stored
	}
	key, t := Split(stored)
	return t.Key(AsListed(key))
}

// FormerKey returns the key under which release 0.6 has stored the work of ctx. It returns false unless that differs from [Name.Key], and
// can be no other work's key. PostgreSQL may refuse the result.
func (n Name) FormerKey(ctx context.Context, key string) (stored string, differs bool) {
	wasRefused := n != "" && strings.Contains(key, Separator)
	if fits(key) || wasRefused {
		return "", false
	}
	return n.Of(ctx).Key(key), true
}

type listedKeysKey struct{}

// WithListedKeys returns a context for which [Name.Key] takes keys that are in their listed form already.
func WithListedKeys(ctx context.Context) context.Context {
	return context.WithValue(ctx, listedKeysKey{}, true)
}

// listedIn is [ListedKey], unless ctx is from [WithListedKeys].
func listedIn(ctx context.Context, key string) string {
	listed := ListedKey(key)
	if listed != key && ctx.Value(listedKeysKey{}) != nil {
		return key
	}
	return listed
}

// ForeignText returns the form in which an inlet stores a message's ID or source. It is safe to print, and differs for different texts.
func ForeignText(text string) string {
	isPrintable := utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
	if len(text) <= maxForeignBytes && isPrintable && !strings.Contains(text, digestSeparator) {
		return text
	}
	return shorten(text)
}

// ForeignKey is [ForeignText] for a message's key. The result is a listed form, so a sender cannot name a tenant in it.
func ForeignKey(key string) string {
	if strings.Contains(key, Separator) {
		return shortenKey(key)
	}
	return ForeignText(key)
}

func fits(key string) bool {
	return len(key) <= maxKeyBytes && IsText(key) && !strings.Contains(key, Separator)
}

// IsText reports whether PostgreSQL accepts s as text.
func IsText(s string) bool { return utf8.ValidString(s) && strings.IndexByte(s, 0) < 0 }

func isListedForm(key string) bool { return strings.HasSuffix(key, escapedSuffix) || isShortened(key) }

func isShortened(key string) bool {
	return strings.Contains(key, digestSeparator) && shortenedPattern.MatchString(key)
}

func shortenKey(key string) string { return strings.ReplaceAll(shorten(key), Separator, "\uFFFD") }

func shorten(text string) string {
	prefix := strings.Map(func(r rune) rune {
		if r == utf8.RuneError || unicode.IsControl(r) {
			return '?'
		}
		return r
	}, text[:min(len(text), digestPrefixBytes)])
	return fmt.Sprintf("%s%s%x", prefix, digestSeparator, sha256.Sum256([]byte(text)))
}
