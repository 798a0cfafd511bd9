// Package secret makes and recognizes the texts of API keys and invitation tokens. A secret has 200 random bits, so a plain SHA-256
// protects it well enough.
package secret

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"strings"

	"holon/transport/contract"
)

// keyPrefix begins the text of a key, which is holonorg_<id>_<secret>.
const keyPrefix = "holonorg_"

// subjectPrefix begins the subject of a key. An account's ID has no colon, and an external user's has a "|".
const subjectPrefix = "orgkey:"

const (
	idLength     = 16
	secretLength = 40
)

var keyPattern = regexp.MustCompile(`^` + keyPrefix + `([a-z2-7]{16})_[a-z2-7]{40}$`)

// Random returns random lower-case letters and digits, with 5 bits in each.
func Random(length int) string {
	var text strings.Builder
	for text.Len() < length {
		text.WriteString(rand.Text())
	}
	return strings.ToLower(text.String()[:length])
}

// NewToken returns the token for an invitation.
func NewToken() string { return Random(secretLength) }

// NewKey returns the ID and the text for a key.
func NewKey() (id, text string) {
	id = Random(idLength)
	return id, keyPrefix + id + "_" + Random(secretLength)
}

// KeyID returns the ID in the text of a key, or "" if the text is malformed.
func KeyID(text string) string {
	if match := keyPattern.FindStringSubmatch(text); match != nil {
		return match[1]
	}
	return ""
}

// Digest returns what is stored of a key or a token.
func Digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// KeyPrincipal returns the principal of the key with an ID.
func KeyPrincipal(id string) contract.Principal {
	return contract.Principal{Subject: subjectPrefix + id, Key: id, Scopes: []string{contract.ScopeAll}}
}

// IsOrgKey reports whether p is an organisation's key, and not a user or a user's key.
func IsOrgKey(p contract.Principal) bool { return p.Key != "" && p.Subject == subjectPrefix+p.Key }
