package user

import (
	"crypto/sha256"
	"fmt"
	"io"
	"log/slog"
	"strings"
)

// The text of a key is holon_<id>_<secret>, in lower-case letters and digits. The ID is public and appears in lists and logs. The
// secret has 200 random bits, so a plain SHA-256 protects it well enough: the stored digests do not reveal any key.
const (
	APIKeyPrefix       = "holon_"
	APIKeyIDLength     = 16
	APIKeySecretLength = 40
)

// ParseAPIKey returns the two values that may be sent to the user module in place of a key's text: the key's ID, and the SHA-256 of
// the whole text. ok reports that the text has the form of a key, not that the key exists.
func ParseAPIKey(text string) (id string, digest []byte, ok bool) {
	const sep = len(APIKeyPrefix) + APIKeyIDLength
	if len(text) != sep+1+APIKeySecretLength || !strings.HasPrefix(text, APIKeyPrefix) || text[sep] != '_' {
		return "", nil, false
	}
	id = text[len(APIKeyPrefix):sep]
	if !IsAPIKeyID(id) || !isLowerAlphanumeric(text[sep+1:]) {
		return "", nil, false
	}
	sum := sha256.Sum256([]byte(text))
	return id, sum[:], true
}

// IsAPIKeyID reports whether a text has the form of a key's ID.
func IsAPIKeyID(text string) bool { return len(text) == APIKeyIDLength && isLowerAlphanumeric(text) }

func isLowerAlphanumeric(s string) bool {
	return !strings.ContainsFunc(s, func(c rune) bool { return (c < 'a' || c > 'z') && (c < '0' || c > '9') })
}

// APIKeyText is a complete API key, including its secret. Printing or logging the value hides the secret, to prevent leaks. Encoding
// the value, for example as JSON, keeps the secret. So does a conversion to string.
type APIKeyText string

// String returns the text without its secret.
func (t APIKeyText) String() string {
	if id, _, ok := ParseAPIKey(string(t)); ok {
		return APIKeyPrefix + id + "_***"
	}
	return "***"
}

// Format prints the API key with its secret hidden, for every fmt verb.
func (t APIKeyText) Format(s fmt.State, _ rune) {
	_, _ = io.WriteString(s, t.String()) // Format cannot return an error
}

// LogValue hides the API key's secret when the key is logged.
func (t APIKeyText) LogValue() slog.Value { return slog.StringValue(t.String()) }

// LogValue logs the reply without the key's secret. A JSON log would otherwise encode the field Text in full.
func (r CreateAPIKeyReply) LogValue() slog.Value {
	return slog.GroupValue(slog.String("id", r.APIKey.ID), slog.Any("text", r.Text))
}

var (
	_ fmt.Formatter  = APIKeyText("")
	_ slog.LogValuer = APIKeyText("")
	_ slog.LogValuer = CreateAPIKeyReply{}
)
