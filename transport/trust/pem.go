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
	// minGossipSecretBytes is the fewest bytes of a secret of gossip. Everybody can seal packets with one that is empty.
	minGossipSecretBytes = 16
	// headerTrustedUntil is a header of what is left over from a former authority, with the time until which it counts.
	headerTrustedUntil = "Trusted-Until"
	// headerLastAuthority is a header of a removed node, with the fingerprint of the authority that the removal replaced.
	headerLastAuthority = "Last-Authority"
)

// pemBlocks are the parts of PEM text that this package knows.
type pemBlocks struct {
	certs []certificate
	key   crypto.Signer
	// secrets are what the nodes of a cluster derive the keys of their gossip from, the present one first.
	secrets  []gossipSecret
	removals []removal
}

// removal is a node whose certificates from before then are renewed no more.
type removal struct {
	node string
	at   time.Time
	// lastAuthority is the fingerprint of the newest authority that signed before then. Earlier releases did not write it.
	lastAuthority string
}

// certificate counts for as long as it says itself, and where until is set no longer than that.
type certificate struct {
	*x509.Certificate
	until time.Time
}

type gossipSecret struct {
	value []byte
	until time.Time
}

// validAt reports whether something counts at a time that has an end, or none.
func validAt(until, now time.Time) bool { return until.IsZero() || now.Before(until) }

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
			b.removals = append(b.removals, removal{node: string(block.Bytes), at: until, lastAuthority: block.Headers[headerLastAuthority]})
		}
	}
	if len(b.certs) == 0 {
		return b, errors.New("there is no certificate in PEM form (-----BEGIN CERTIFICATE-----)")
	}
	capExpiries(b.certs, b.secrets) // earlier releases did not
	return b, nil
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

// expiryHeaders returns those of a block with an end, or with none.
func expiryHeaders(until time.Time) map[string]string {
	headers := make(map[string]string)
	if !until.IsZero() {
		headers[headerTrustedUntil] = until.UTC().Format(time.RFC3339)
	}
	return headers
}

// EncodeKey returns a private key as PEM text.
func EncodeKey(key crypto.Signer) ([]byte, error) { return pemBlocks{key: key}.encode() }

// ParseKey reads what EncodeKey has written.
func ParseKey(text []byte) (crypto.Signer, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("there is no private key in PEM form")
	}
	return parseKey(block.Bytes)
}

// parseKey reads a key in any form that authorities write.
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
