package auth

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"

	"filippo.io/edwards25519"
)

// Limits for a key set.
const (
	maxJWKSSize = 64 << 10 // bytes
	maxJWKSKeys = 100
)

// parseJWKS parses the key set (RFC 7517) of an issuer that signs with the given algorithms. It skips unusable keys, as the RFC
// recommends. A set without any usable key is an error, so that the caller keeps its previous keys.
func parseJWKS(raw []byte, algorithms []string) (keySet, error) {
	if len(raw) > maxJWKSSize {
		return keySet{}, fmt.Errorf("the key set is over %d bytes", maxJWKSSize)
	}
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(raw, &set); err != nil {
		return keySet{}, fmt.Errorf("key set: %w", err)
	}
	if len(set.Keys) > maxJWKSKeys {
		return keySet{}, fmt.Errorf("the key set has %d keys, over %d", len(set.Keys), maxJWKSKeys)
	}
	s := keySet{keys: make(map[string]*publicKey), raw: raw}
	var lastErr error
	for _, rawKey := range set.Keys {
		id, k, err := parseJWK(rawKey)
		if id == "" && err == nil {
			id = "unnamed " + string(k.kind) // this allows one key without an ID for each kind
		}
		switch {
		case err != nil:
		case !slices.ContainsFunc(algorithms, k.allowsAlgorithm):
			err = fmt.Errorf("key %.40q fits none of this issuer's algorithms", id)
		case s.keys[id] != nil:
			err = fmt.Errorf("key %.40q appears twice", id)
		default:
			s.keys[id] = k
			continue
		}
		lastErr = err
		s.skipped++
	}
	if len(s.keys) == 0 && lastErr != nil {
		return keySet{}, fmt.Errorf("none of the %d keys in the key set is usable: %w", s.skipped, lastErr)
	}
	if len(s.keys) == 0 {
		return keySet{}, fmt.Errorf("the key set is empty")
	}
	return s, nil
}

// Limits for RSA keys. A short modulus can be factored, and a long one makes every verification slow.
const (
	minModulusBits = 2048
	maxModulusBits = 8192
	maxExponent    = 1<<31 - 1
)

// jwk is a JSON Web Key (RFC 7517), with the parameters of RFC 7518 and RFC 8037.
//
// The gateway parses keys itself, because go-jose would change which keys are accepted. That library decodes base64 leniently, and
// fails on certificate members such as x5c, which are ignored here.
type jwk struct {
	Type      string   `json:"kty"`
	ID        string   `json:"kid"`
	Use       string   `json:"use"`
	Ops       []string `json:"key_ops"`
	Algorithm string   `json:"alg"`
	Curve     string   `json:"crv"`
	X         string   `json:"x"`
	Y         string   `json:"y"`
	N         string   `json:"n"`
	E         string   `json:"e"`
	// D is the private part of the key. If an issuer publishes it, anybody can sign with the key.
	D json.RawMessage `json:"d"`
}

// parseJWK parses one key and its ID. It returns an error for a key that must not be used to verify signatures.
func parseJWK(raw []byte) (id string, k *publicKey, err error) {
	var j jwk
	if err := json.Unmarshal(raw, &j); err != nil {
		return "", nil, err
	}
	switch {
	case j.Use != "" && j.Use != "sig", j.Ops != nil && !slices.Contains(j.Ops, "verify"):
		return "", nil, fmt.Errorf("key %.40q is not for signatures", j.ID)
	case j.D != nil:
		return "", nil, fmt.Errorf("key %.40q is published with its private part", j.ID)
	}
	switch {
	case j.Type == "OKP" && j.Curve == "Ed25519":
		k, err = j.ed25519Key()
	case j.Type == "EC" && j.Curve == "P-256":
		k, err = j.ecdsaKey(kindP256, elliptic.P256(), 32)
	case j.Type == "EC" && j.Curve == "P-384":
		k, err = j.ecdsaKey(kindP384, elliptic.P384(), 48)
	case j.Type == "RSA":
		k, err = j.rsaKey()
	default: // this includes shared secrets (oct)
		err = fmt.Errorf("unsupported key type %.16q with curve %.16q", j.Type, j.Curve)
	}
	if err != nil {
		return "", nil, fmt.Errorf("key %.40q: %w", j.ID, err)
	}
	k.alg = j.Algorithm
	return j.ID, k, nil
}

func (j *jwk) ed25519Key() (*publicKey, error) {
	x, err := decodeJWKParameter(j.X, ed25519.PublicKeySize)
	if err != nil {
		return nil, err
	}
	if err := validateEd25519Point(x); err != nil {
		return nil, err
	}
	return &publicKey{public: ed25519.PublicKey(x), kind: kindEd25519}, nil
}

func (j *jwk) ecdsaKey(k keyKind, curve elliptic.Curve, size int) (*publicKey, error) {
	x, errX := decodeJWKParameter(j.X, size)
	y, errY := decodeJWKParameter(j.Y, size)
	if err := errors.Join(errX, errY); err != nil {
		return nil, err
	}
	public, err := ecdsa.ParseUncompressedPublicKey(curve, slices.Concat([]byte{4}, x, y)) // rejects points that are not on the curve
	if err != nil {
		return nil, err
	}
	return &publicKey{public: public, kind: k}, nil
}

func (j *jwk) rsaKey() (*publicKey, error) {
	n, errN := decodeJWKParameter(j.N, 0)
	e, errE := decodeJWKParameter(j.E, 0)
	if err := errors.Join(errN, errE); err != nil {
		return nil, err
	}
	modulus, exponent := new(big.Int).SetBytes(n), new(big.Int).SetBytes(e)
	bits := modulus.BitLen()
	switch {
	case bits < minModulusBits || bits > maxModulusBits || modulus.Bit(0) == 0:
		return nil, fmt.Errorf("the modulus has %d bits, but must be odd and have %d to %d", bits, minModulusBits, maxModulusBits)
	case exponent.Cmp(big.NewInt(3)) < 0 || exponent.Cmp(big.NewInt(maxExponent)) > 0 || exponent.Bit(0) == 0:
		// An exponent of 1 would let anybody forge signatures.
		return nil, fmt.Errorf("the exponent must be odd and from 3 to %d", maxExponent)
	}
	return &publicKey{public: &rsa.PublicKey{N: modulus, E: int(exponent.Int64())}, kind: kindRSA}, nil
}

// decodeJWKParameter decodes a base64url parameter. If size is not 0, the result must have that many bytes.
func decodeJWKParameter(text string, size int) ([]byte, error) {
	raw, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil {
		return nil, err
	}
	if size > 0 && len(raw) != size {
		return nil, fmt.Errorf("a parameter has %d bytes, not %d", len(raw), size)
	}
	return raw, nil
}

// validateEd25519Point rejects bytes that are not the canonical encoding of a point on edwards25519. It also rejects points of low
// order, such as all zeros, because anybody can forge signatures for them. crypto/ed25519 does not check keys in this way.
func validateEd25519Point(encoded []byte) error {
	point, err := new(edwards25519.Point).SetBytes(encoded)
	switch {
	case err != nil:
		return errors.New("the point is not on the curve")
	case !bytes.Equal(point.Bytes(), encoded):
		return errors.New("the point is not encoded canonically")
	case point.MultByCofactor(point).Equal(edwards25519.NewIdentityPoint()) == 1:
		return errors.New("the point is of low order")
	}
	return nil
}
