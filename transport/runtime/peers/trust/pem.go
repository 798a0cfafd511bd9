package trust

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"time"
)

const (
	blockCertificate = "CERTIFICATE"
	blockKey         = "PRIVATE KEY"
	blockSecret      = "HOLON GOSSIP SECRET"
	blockRemoved     = "HOLON REMOVED NODE"
	// minGossipSecretBytes is the minimum length of the secret that encrypts gossip. With a shorter secret, an attacker could forge
	// packets.
	minGossipSecretBytes = 16
	// headerTrustedUntil is the PEM header that says when a replaced CA certificate or gossip secret expires. The PEM block that
	// records a node's removal from the cluster reuses this header for the time of the removal.
	headerTrustedUntil = "Trusted-Until"
	// headerLastAuthority is a header of the PEM block that records a node's removal from the cluster. A removal replaces the CA, and
	// the header holds the fingerprint of the replaced CA.
	headerLastAuthority = "Last-Authority"
)

// pemBlocks is the parsed content of a PEM file with the credentials of a node or a CA.
type pemBlocks struct {
	certs []certificate
	key   crypto.Signer
	// secrets are the secrets from which gossip keys are derived, with the current one first.
	secrets  []gossipSecret
	removals []nodeRemoval
}

// nodeRemoval records that a node was removed from the cluster. Its certificates from before that time cannot be renewed.
type nodeRemoval struct {
	node string
	at   time.Time
	// lastAuthority is the fingerprint of the CA that was current when the node was removed from the cluster. Earlier releases did not
	// write it.
	lastAuthority string
}

// certificate is an X.509 certificate with an optional earlier expiry, until, after which this node no longer trusts it. A zero until
// sets no such limit.
type certificate struct {
	*x509.Certificate
	until time.Time
}

// gossipSecret is a secret from which a gossip key is derived. A zero until means that it does not expire.
type gossipSecret struct {
	value []byte
	until time.Time
}

// isUnexpired reports whether now is before the expiry until. A zero until never expires.
func isUnexpired(until, now time.Time) bool { return until.IsZero() || now.Before(until) }

func parseBlocks(text []byte) (b pemBlocks, err error) {
	for {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			break
		}
		var until time.Time
		if end, ok := block.Headers[headerTrustedUntil]; ok {
			if until, err = time.Parse(time.RFC3339, end); err != nil {
				return b, fmt.Errorf("%s: %w", headerTrustedUntil, err)
			}
		}
		switch block.Type {
		case blockCertificate:
			c, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return b, fmt.Errorf("certificate %d: %w", len(b.certs)+1, err)
			}
			b.certs = append(b.certs, certificate{c, until})
		case blockKey, "EC PRIVATE KEY", "RSA PRIVATE KEY":
			if b.key != nil {
				return b, errors.New("there is more than one private key")
			}
			if b.key, err = parseKey(block.Bytes); err != nil {
				return b, err
			}
		case blockSecret:
			if len(block.Bytes) < minGossipSecretBytes {
				return b, fmt.Errorf("the gossip secret has %d bytes: with fewer than %d it can be guessed", len(block.Bytes), minGossipSecretBytes)
			}
			b.secrets = append(b.secrets, gossipSecret{block.Bytes, until})
		case blockRemoved:
			b.removals = append(b.removals, nodeRemoval{node: string(block.Bytes), at: until, lastAuthority: block.Headers[headerLastAuthority]})
		}
	}
	if len(b.certs) == 0 {
		return b, errors.New("there is no certificate in PEM form (-----BEGIN CERTIFICATE-----)")
	}
	capExpiriesOfReplacedCredentials(b.certs, b.secrets) // Earlier releases wrote the expiries without this cap.
	return b, nil
}

// checkPEMIsComplete returns an error if text has no PEM block, or ends inside one. The standard library skips an unfinished block without
// an error, so such a file would pass for a valid one with fewer certificates or keys.
func checkPEMIsComplete(text []byte) error {
	const begin = "-----BEGIN "
	block, rest := pem.Decode(text)
	if block == nil {
		return errors.New("it has no complete PEM block")
	}
	for block != nil {
		block, rest = pem.Decode(rest)
	}
	if bytes.Contains(rest, []byte(begin)) || len(rest) > 0 && bytes.HasPrefix([]byte(begin), rest) {
		return errors.New("it ends inside a PEM block")
	}
	return nil
}

func (b pemBlocks) encode() ([]byte, error) {
	var out bytes.Buffer
	var err error
	add := func(kind string, raw []byte, headers map[string]string) {
		err = errors.Join(err, pem.Encode(&out, &pem.Block{Type: kind, Headers: headers, Bytes: raw}))
	}
	for _, c := range b.certs {
		add(blockCertificate, c.Raw, expiryHeaders(c.until))
	}
	if b.key != nil {
		key, err := x509.MarshalPKCS8PrivateKey(b.key)
		if err != nil {
			return nil, err
		}
		add(blockKey, key, nil)
	}
	for _, s := range b.secrets {
		add(blockSecret, s.value, expiryHeaders(s.until))
	}
	for _, r := range b.removals {
		headers := expiryHeaders(r.at)
		if r.lastAuthority != "" {
			headers[headerLastAuthority] = r.lastAuthority
		}
		add(blockRemoved, []byte(r.node), headers)
	}
	return out.Bytes(), err
}

// expiryHeaders returns the PEM headers for an expiry. The map is empty if until is zero.
func expiryHeaders(until time.Time) map[string]string {
	headers := make(map[string]string)
	if !until.IsZero() {
		headers[headerTrustedUntil] = until.UTC().Format(time.RFC3339)
	}
	return headers
}

// EncodeKey returns a private key as PEM text.
func EncodeKey(key crypto.Signer) ([]byte, error) { return pemBlocks{key: key}.encode() }

// ParseKey parses the output of EncodeKey.
func ParseKey(text []byte) (crypto.Signer, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("there is no private key in PEM form")
	}
	return parseKey(block.Bytes)
}

// parseKey parses a DER private key in any format that certificate authorities commonly write: SEC 1, PKCS #1 or PKCS #8.
func parseKey(raw []byte) (crypto.Signer, error) {
	if key, err := x509.ParseECPrivateKey(raw); err == nil {
		return key, nil
	}
	if key, err := x509.ParsePKCS1PrivateKey(raw); err == nil {
		return key, nil
	}
	key, err := x509.ParsePKCS8PrivateKey(raw)
	if err != nil {
		return nil, fmt.Errorf("private key: %w", err)
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("private key: a %T cannot sign", key)
	}
	return signer, nil
}
