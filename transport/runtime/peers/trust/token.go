package trust

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
)

// Token lets a node join a cluster. It also lets the node verify that it has reached the right cluster.
type Token struct {
	secret []byte
	// pin is the SHA-256 hash of the public key of the cluster's CA. The joining node uses it to verify the cluster.
	pin []byte
}

const (
	tokenVersion     = "hln1"
	tokenSecretBytes = 16
)

// ParseToken parses the output of String. It ignores case and white space, because an email may have inserted line breaks.
func ParseToken(text string) (Token, error) {
	parts := strings.Split(strings.ToLower(strings.Join(strings.Fields(text), "")), ".")
	if parts[0] != tokenVersion {
		return Token{}, errors.New("a token begins with " + tokenVersion + "., as holon token create prints it")
	}
	if len(parts) != 3 {
		return Token{}, errors.New("the token is not complete: it has three parts with dots between them")
	}
	secret, err := base32Lower.DecodeString(parts[1])
	pin, pinErr := base32Lower.DecodeString(parts[2])
	if err != nil || pinErr != nil || len(secret) != tokenSecretBytes || len(pin) != sha256.Size {
		return Token{}, errors.New("the token is not complete, or was changed: copy the whole of it")
	}
	return Token{secret: secret, pin: pin}, nil
}

func (t Token) String() string {
	return tokenVersion + "." + base32Lower.EncodeToString(t.secret) + "." + base32Lower.EncodeToString(t.pin)
}

// ID returns an identifier of the join token that does not reveal the token's secret.
func (t Token) ID() string { return tokenID(t.secret) }

func tokenID(secret []byte) string {
	sum := sha256.Sum256(secret)
	return hex.EncodeToString(sum[:8])
}

func publicKeyHash(authority *x509.Certificate) []byte {
	sum := sha256.Sum256(authority.RawSubjectPublicKeyInfo)
	return sum[:]
}

// IsIssuedBy reports whether the token was created by the given authority or by one of its predecessors.
func (t Token) IsIssuedBy(a *Authority) bool { return a.hasFingerprint(hex.EncodeToString(t.pin)) }

// findTrustedIssuer returns the CA certificate that signed chain[0], or nil if the join token gives no reason to trust that CA. The
// token's own CA is trusted, and so are its successors. Each CA signs its successor, so the search follows those signatures.
func (t Token) findTrustedIssuer(chain []*x509.Certificate) *x509.Certificate {
	pinned := slices.IndexFunc(chain[1:], t.matchesPinnedCA)
	if pinned < 0 {
		return nil
	}
	trusted, seen := []*x509.Certificate{chain[1+pinned]}, map[string]bool{hex.EncodeToString(t.pin): true}
	for ; len(trusted) > 0; trusted = trusted[1:] {
		by := trusted[0]
		if chain[0].CheckSignatureFrom(by) == nil {
			return by
		}
		for _, c := range chain[1:] {
			if c.IsCA && bytes.Equal(c.RawIssuer, by.RawSubject) && !seen[fingerprint(c)] && c.CheckSignatureFrom(by) == nil {
				trusted, seen[fingerprint(c)] = append(trusted, c), true
			}
		}
	}
	return nil
}

// matchesPinnedCA reports whether the certificate belongs to the authority that created the token.
func (t Token) matchesPinnedCA(c *x509.Certificate) bool {
	return c.IsCA && bytes.Equal(t.pin, publicKeyHash(c))
}
