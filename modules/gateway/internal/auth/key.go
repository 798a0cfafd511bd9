package auth

import "crypto"

// The signature algorithms that external issuers may use. All of them are asymmetric.
const (
	algEdDSA = "EdDSA"
	algES256 = "ES256"
	algES384 = "ES384"
	algRS256 = "RS256"
	algPS256 = "PS256"
)

// SupportedAlgorithms returns the values that Issuer.Algorithms may contain.
func SupportedAlgorithms() []string {
	return []string{algEdDSA, algES256, algES384, algRS256, algPS256}
}

// keyKind is the type of a key: the name of its curve, or RSA.
type keyKind string

const (
	kindEd25519 keyKind = "Ed25519"
	kindP256    keyKind = "P-256"
	kindP384    keyKind = "P-384"
	kindRSA     keyKind = "RSA"
)

// keyKinds has the only kind of key that each algorithm may be used with.
var keyKinds = map[string]keyKind{algEdDSA: kindEd25519, algES256: kindP256, algES384: kindP384, algRS256: kindRSA, algPS256: kindRSA}

// publicKey is an immutable verification key. A keyCache returns the same pointer for as long as the issuer publishes the key.
type publicKey struct {
	public crypto.PublicKey
	kind   keyKind
	// alg is the only algorithm that the key may be used with. If it is empty, any algorithm for the key's kind is allowed.
	alg string
}

// allowsAlgorithm reports whether the key may verify a token that claims this algorithm. The sender controls that claim, so the key
// must decide how it is used (RFC 8725, section 3.1).
func (k *publicKey) allowsAlgorithm(alg string) bool {
	return keyKinds[alg] == k.kind && (k.alg == "" || k.alg == alg)
}

// equal reports whether both keys have the same value, kind and algorithm.
func (k *publicKey) equal(other *publicKey) bool {
	same, ok := k.public.(interface{ Equal(crypto.PublicKey) bool })
	return ok && k.kind == other.kind && k.alg == other.alg && same.Equal(other.public)
}
