package auth

import "crypto"

// The algorithms that tokens of outside issuers may be signed by. None of them has a shared secret.
const (
	algEdDSA = "EdDSA"
	algES256 = "ES256"
	algES384 = "ES384"
	algRS256 = "RS256"
	algPS256 = "PS256"
)

// Algorithms returns all that an issuer's list may name.
func Algorithms() []string { return []string{algEdDSA, algES256, algES384, algRS256, algPS256} }

// keyKind is what a key is: a curve, or RSA.
type keyKind string

const (
	kindEd25519 keyKind = "Ed25519"
	kindP256    keyKind = "P-256"
	kindP384    keyKind = "P-384"
	kindRSA     keyKind = "RSA"
)

// keyKinds has the only kind of key that each algorithm may be used with.
var keyKinds = map[string]keyKind{algEdDSA: kindEd25519, algES256: kindP256, algES384: kindP384, algRS256: kindRSA, algPS256: kindRSA}

// publicKey is a public key. It is never changed, and a ring gives out the same one for as long as its issuer publishes it.
type publicKey struct {
	public crypto.PublicKey
	kind   keyKind
	// alg is the one algorithm the key is for, "" for any of its kind.
	alg string
}

// allowsAlgorithm reports whether a token of this algorithm may be checked by the key. The algorithm is the token's own word, so
// nothing but this may choose how a key is used (RFC 8725, 3.1).
func (k *publicKey) allowsAlgorithm(alg string) bool {
	return keyKinds[alg] == k.kind && (k.alg == "" || k.alg == alg)
}

// equal reports whether both are the same key for the same use.
func (k *publicKey) equal(other *publicKey) bool {
	same, ok := k.public.(interface{ Equal(crypto.PublicKey) bool })
	return ok && k.kind == other.kind && k.alg == other.alg && same.Equal(other.public)
}
