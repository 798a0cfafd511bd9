package trust

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"holon/transport/contract"
)

// A gateway finds out who asks, and its node signs that when it leaves the node: this is its word. A node without a gateway passes the
// word on with the calls that it makes for somebody. It can make none, change nothing in one, and use none for longer than it lasts.

const (
	// gatewayModule is the module that finds out who asks.
	gatewayModule = "gateway"
	// cacheTTL is how long a word is used for further calls of the same principal, minSignatureLifetime how long one lasts at least, and
	// maxSignatureLifetime for how long one may, for calls without a deadline and for streams.
	cacheTTL             = 30 * time.Second
	minSignatureLifetime = time.Minute
	maxSignatureLifetime = 24 * time.Hour
	// maxCacheEntries is how many are remembered of each kind.
	maxCacheEntries = 8192
	// maxForwardedCerts is how many of a gateway's certificates go with its word. It shows one more after each rotation, and the header of a
	// call has little room. A node needs only those of authorities that it does not know yet.
	maxForwardedCerts = 8
	// maxForwardedModules is how many modules a certificate that goes with a word may name, where the node can sign a shorter one.
	maxForwardedModules = 32
)

// How somebody was proved for whom a node without a gateway asks.
const (
	// Signed is by the word of a gateway.
	Signed = "signed"
	// Unsigned is by nothing: the gateway or the node is of a release that has no words, or the process could read this node's keys.
	Unsigned = "unsigned"
)

// Vouch returns what a principal takes along to the other end of the connection, with a call that ends by a deadline, or at any time where
// that is zero: this node's word where its certificate names the gateway, else the one that it has come with.
func (p *Peer) Vouch(principal contract.Principal, deadline time.Time) contract.Signature {
	if p == nil || p.localBundle == nil || principal.Anonymous() || !slices.Contains(p.localBundle.Modules, gatewayModule) {
		return principal.Signature()
	}
	sig := p.principals.sign(principal, deadline)
	if sig.By == p.localBundle.chain {
		sig.By = "" // the other end has seen it
	}
	return sig
}

// principalSigner signs and verifies principals.
type principalSigner struct {
	creds            *credentials
	signed, verified *signatureCache
	now              func() time.Time
}

func (s *principalSigner) sign(principal contract.Principal, deadline time.Time) contract.Signature {
	now, lifetime := s.now(), minSignatureLifetime
	for lifetime < maxSignatureLifetime && (deadline.IsZero() || lifetime < deadline.Sub(now)+cacheTTL) {
		lifetime *= 2
	}
	var buf [512]byte
	key := sha256.Sum256(appendPrincipal(buf[:0], principal, int64(lifetime)))
	if signed, ok := s.signed.get(key, now); ok {
		return signed
	}
	b, err := s.creds.bundle()
	if err != nil {
		return contract.Signature{}
	}
	until := now.Add(min(lifetime, maxSignatureLifetime)).Unix()
	signature, err := b.sign(appendPrincipal(nil, principal, until))
	if err != nil {
		return contract.Signature{}
	}
	signed := contract.Signature{Text: string(append(binary.BigEndian.AppendUint64(nil, uint64(until)), signature...)), By: cmp.Or(b.compactChain, b.chain)}
	s.signed.put(key, signed, now)
	return signed
}

// Admit decides whether the process may ask for somebody, and returns who that is with the word to pass on. Where the process is no gateway,
// proved is how that was proved.
func (p *Peer) Admit(principal contract.Principal, sig contract.Signature) (_ contract.Principal, proof string, err error) {
	switch {
	case p == nil || len(p.certs) == 0 || principal.Anonymous():
	case slices.Contains(p.Modules, gatewayModule):
		if sig.By == "" {
			sig.By = p.chain
		}
	case sig.Text != "":
		proof, err = Signed, p.principals.verify(principal, sig)
	case !hasSigningMarker(p.certs[0]) || p.principals.isLegacyGateway(sig.By) || p.trustedWithoutCert():
		proof = Unsigned
	default:
		err = errors.New("the principal has no signature of a gateway (a node that was rolled back to an earlier release needs a new token)")
	}
	return principal.WithSignature(sig), proof, err
}

// verify holds the word that has come with a principal against what it is said to be for.
func (s *principalSigner) verify(principal contract.Principal, sig contract.Signature) error {
	raw := []byte(sig.Text)
	if len(raw) < 8 {
		return errors.New("the gateway's signature cannot be read")
	}
	until := int64(binary.BigEndian.Uint64(raw))
	now := s.now()
	if end := time.Unix(until, 0); now.After(end.Add(maxClockSkew)) {
		return fmt.Errorf("the gateway's signature expired at %s, and here it is %s: is a clock wrong?",
			end.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	statement := appendPrincipal(make([]byte, 0, 1<<10), principal, until)
	return s.verified.verifyOnce(appendText(appendText(statement, sig.Text), sig.By), now, func() error {
		signer, gateway, err := s.verifyGateway(sig.By)
		if err != nil {
			return err
		}
		if err := checkSignature(signer, statement, raw[8:]); err != nil {
			return fmt.Errorf("the signature of gateway %s is not valid: %w", gateway.Node, err)
		}
		return nil
	})
}

// isLegacyGateway reports whether the certificate that a principal without a word has come with is that of a gateway which gives none.
func (s *principalSigner) isLegacyGateway(chain string) bool {
	return chain != "" && s.verified.verifyOnce([]byte("holon gateway\n"+chain), s.now(), func() error {
		signer, _, err := s.verifyGateway(chain)
		if err == nil && hasSigningMarker(signer) {
			err = errors.New("the gateway is of a release that signs principals")
		}
		return err
	}) == nil
}

// verifyGateway returns the certificate of the gateway that has given a word.
func (s *principalSigner) verifyGateway(chain string) (*x509.Certificate, Subject, error) {
	certs, err := x509.ParseCertificates([]byte(chain))
	if err != nil || len(certs) == 0 {
		return nil, Subject{}, errors.New("the certificate of the gateway that signed the principal cannot be read")
	}
	b, err := s.creds.bundle()
	if err != nil {
		return nil, Subject{}, err
	}
	gateway, err := b.verify(certs, s.now())
	if err == nil && !slices.Contains(gateway.Modules, gatewayModule) {
		err = fmt.Errorf("the principal was signed by node %s, whose certificate does not name the module %s", gateway.Node, gatewayModule)
	}
	return certs[0], gateway, err
}

// verifyOnce asks a question whose answer was yes a moment ago no second time. What it is about begins with the kind of question.
func (c *signatureCache) verifyOnce(input []byte, now time.Time, verify func() error) error {
	key := sha256.Sum256(input)
	if _, known := c.get(key, now); known {
		return nil
	}
	err := verify()
	if err == nil {
		c.put(key, contract.Signature{}, now)
	}
	return err
}

// appendPrincipal appends what a gateway signs of a principal. Each text has its length before it, so that none can be taken for another.
func appendPrincipal(b []byte, principal contract.Principal, until int64) []byte {
	b = append(b, "holon principal 1\n"...)
	b = binary.BigEndian.AppendUint64(b, uint64(until))
	b = appendText(appendText(b, principal.Subject), principal.Key)
	for _, list := range [][]string{principal.Roles, principal.Scopes} {
		b = binary.AppendUvarint(b, uint64(len(list)))
		for _, text := range list {
			b = appendText(b, text)
		}
	}
	return b
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// signatureCache are those that were given, or found to be true, a moment ago.
type signatureCache struct {
	mu      sync.RWMutex
	entries map[[sha256.Size]byte]cacheEntry
}

type cacheEntry struct {
	contract.Signature
	until time.Time
}

func (c *signatureCache) get(key [sha256.Size]byte, now time.Time) (contract.Signature, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	entry, ok := c.entries[key]
	return entry.Signature, ok && now.Before(entry.until)
}

func (c *signatureCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries = nil
}

func (c *signatureCache) put(key [sha256.Size]byte, p contract.Signature, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.entries) >= maxCacheEntries {
		maps.DeleteFunc(c.entries, func(_ [sha256.Size]byte, entry cacheEntry) bool { return !now.Before(entry.until) })
	}
	if c.entries == nil || len(c.entries) >= maxCacheEntries {
		c.entries = make(map[[sha256.Size]byte]cacheEntry)
	}
	c.entries[key] = cacheEntry{p, now.Add(cacheTTL)}
}
