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
	"strconv"
	"sync"
	"time"

	"holon/transport/contract"
)

// The gateway authenticates each request, which yields the caller's identity (the principal). When a call leaves the gateway's node,
// that node signs the identity. Other nodes forward the signature with the calls that they make for that caller. They cannot create a
// signature, change the identity, or use an expired signature.
//
// A principal with the facts of a sign-in (SignedInAt or HasSecondFactor) is signed twice: with those facts, and without them. A node of
// release 0.6 drops both the facts and their signature, and what it verifies and forwards is still valid. A receiver checks only the
// signature that fits the principal that it has received. So a node can drop the facts, which never adds a right, but cannot change them.

const (
	// gatewayModule is the name of the module that authenticates requests. Only a node whose certificate permits this module may sign
	// the identities of callers.
	gatewayModule = "gateway"
	// cacheTTL is how long a node caches the signatures of caller identities that it has created or verified.
	//
	// The signatures themselves are valid for between minSignatureLifetime and maxSignatureLifetime. Streams and calls without a
	// deadline get the maximum.
	cacheTTL             = 30 * time.Second
	minSignatureLifetime = time.Minute
	maxSignatureLifetime = 24 * time.Hour
	// maxCacheEntries limits the size of each signatureCache.
	maxCacheEntries = 8192
	// maxForwardedCerts limits how many of a gateway's certificates are sent with a signed caller identity. The chain grows with each
	// CA rotation, and the header of a call has limited space. A receiver needs only the certificates of the CAs that it does not have
	// yet.
	maxForwardedCerts = 8
	// maxForwardedModules limits the size of the gateway's certificate, which is sent with forwarded calls. If a node's own
	// certificate would list more modules than this, the node issues itself a smaller certificate for that purpose.
	maxForwardedModules = 32
)

// These values, returned by [Peer.Admit], say how a caller's identity was verified when it came from a node without a gateway.
const (
	// Signed means that a gateway has signed the caller's identity, and that the signature is valid.
	Signed = "signed"
	// Unsigned means that the caller's identity was accepted without a signature. That happens if the calling process could read this
	// node's keys anyway.
	Unsigned = "unsigned"
)

// Vouch returns the signature that proves the caller's identity (the principal) to the peer. A node whose certificate permits the
// gateway module creates the signature. Any other node forwards the signature that it has received. deadline is the call's deadline,
// or zero if it has none.
func (p *Peer) Vouch(principal contract.Principal, deadline time.Time) contract.Signature {
	if p == nil || p.localBundle == nil || principal.Anonymous() || !slices.Contains(p.localBundle.Modules, gatewayModule) {
		return principal.Signature()
	}
	sig := p.principals.sign(principal, deadline)
	if sig.By == p.localBundle.chain {
		sig.By = "" // The peer has this chain from the handshake.
	}
	return sig
}

// principalSigner signs the identities of authenticated callers on a gateway's node, and verifies such signatures on any node.
type principalSigner struct {
	creds *credentials
	now   func() time.Time
}

// sign signs a caller's identity with this node's key. The signature is valid at least until the deadline, but no longer than
// maxSignatureLifetime. Its lifetime is rounded up, so that calls with similar deadlines share one cached signature.
func (s *principalSigner) sign(principal contract.Principal, deadline time.Time) contract.Signature {
	now := s.now()
	lifetime := signatureLifetime(now, deadline)
	var buf [512]byte
	key := sha256.Sum256(appendStatement(buf[:0], principal, int64(lifetime)))
	if signed, ok := s.creds.signed.get(key, now); ok {
		return signed
	}
	b, err := s.creds.bundle()
	if err != nil {
		return contract.Signature{}
	}
	until := now.Add(lifetime).Unix()
	signature, err := b.sign(appendPrincipal(nil, principal, until))
	if err != nil {
		return contract.Signature{}
	}
	signed := contract.Signature{Text: string(append(binary.BigEndian.AppendUint64(nil, uint64(until)), signature...)), By: cmp.Or(b.compactChain, b.chain)}
	if hasSignIn(principal) {
		withSignIn, err := b.sign(appendStatement(nil, principal, until))
		if err != nil {
			return contract.Signature{}
		}
		signed.WithSignIn = string(withSignIn)
	}
	s.creds.signed.put(key, signed, now)
	return signed
}

func signatureLifetime(now, deadline time.Time) time.Duration {
	lifetime := minSignatureLifetime
	for lifetime < maxSignatureLifetime && (deadline.IsZero() || lifetime < deadline.Sub(now)+cacheTTL) {
		lifetime *= 2
	}
	return min(lifetime, maxSignatureLifetime)
}

// Seal returns a principal that --strict accepts for as long as other nodes would accept its signature for a call with this deadline.
func Seal(principal contract.Principal, deadline time.Time) contract.Principal {
	return principal.Sealed(time.Now().Add(signatureLifetime(time.Now(), deadline) + maxClockSkew))
}

// Admit checks that the peer may call on behalf of the principal, which is an authenticated user or API key. It returns the principal
// with its signature attached, for forwarding. For a peer without a gateway, the result proof is Signed if the principal had a valid
// signature, and Unsigned if it needed none.
func (p *Peer) Admit(principal contract.Principal, sig contract.Signature) (_ contract.Principal, proof string, err error) {
	switch {
	case p == nil || len(p.certs) == 0 || principal.Anonymous():
	case slices.Contains(p.Modules, gatewayModule):
		if sig.By == "" {
			sig.By = p.chain
		}
	case sig.Text != "":
		proof, err = Signed, p.principals.verify(principal, sig)
	case p.trustedWithoutCert():
		proof = Unsigned
	default:
		err = errors.New("the principal has no signature of a gateway: a module has made it")
	}
	return principal.WithSignature(sig), proof, err
}

// verify checks that a signature has not expired, was made by a gateway of this cluster, and covers exactly this principal.
func (s *principalSigner) verify(principal contract.Principal, sig contract.Signature) error {
	if len(sig.Text) < 8 {
		return errors.New("the gateway's signature cannot be read")
	}
	until := int64(binary.BigEndian.Uint64([]byte(sig.Text[:8])))
	now := s.now()
	if end := time.Unix(until, 0); now.After(end.Add(maxClockSkew)) {
		return fmt.Errorf("the gateway's signature expired at %s, and here it is %s: is a clock wrong?",
			end.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	signature := sig.Text[8:]
	if hasSignIn(principal) {
		signature = sig.WithSignIn
	}
	statement := appendStatement(make([]byte, 0, 1<<10), principal, until)
	return s.creds.verified.verifyOnce(appendText(appendText(statement, signature), sig.By), now, func() error {
		signer, gateway, err := s.verifyGateway(sig.By)
		if err != nil {
			return err
		}
		if err := checkSignature(signer, statement, []byte(signature)); err != nil {
			return fmt.Errorf("the signature of gateway %s is not valid: %w", gateway.Node, err)
		}
		return nil
	})
}

// verifyGateway checks that a certificate chain is valid and permits the gateway module. It returns the gateway's certificate, and the
// identity in that certificate.
func (s *principalSigner) verifyGateway(chain string) (*x509.Certificate, Subject, error) {
	certs, err := x509.ParseCertificates([]byte(chain))
	if err != nil || len(certs) == 0 {
		return nil, Subject{}, errors.New("the certificate of the gateway that signed the principal cannot be read")
	}
	b, err := s.creds.bundle()
	if err != nil {
		return nil, Subject{}, err
	}
	gateway, err := b.verifyChain(certs, s.now())
	if err == nil && !slices.Contains(gateway.Modules, gatewayModule) {
		err = fmt.Errorf("the principal was signed by node %s, whose certificate does not name the module %s", gateway.Node, gatewayModule)
	}
	return certs[0], gateway, err
}

// verifyOnce calls verify, unless a call with the same input has succeeded within cacheTTL. The input must begin with a prefix for the
// kind of check, so that different checks cannot collide.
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

func hasSignIn(principal contract.Principal) bool {
	return !principal.SignedInAt.IsZero() || principal.HasSecondFactor
}

// appendStatement appends the encoding of a whole principal that a gateway signs. Other nodes verify these bytes, so the format must not
// change.
func appendStatement(b []byte, principal contract.Principal, until int64) []byte {
	if hasSignIn(principal) {
		b = append(b, "holon sign-in 1\n"...)
		b = binary.BigEndian.AppendUint64(b, uint64(principal.SignedInAt.Unix()))
		b = strconv.AppendBool(b, principal.HasSecondFactor)
	}
	return appendPrincipal(b, principal, until)
}

// appendPrincipal is like appendStatement, but leaves out the facts of the sign-in. Each string is prefixed with its length, so that
// two identities never have the same encoding.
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

// signatureCache remembers signatures or successful verifications for cacheTTL, keyed by the hash of their input. A hit takes only a
// read lock, and does not allocate.
type signatureCache struct {
	mu      sync.RWMutex
	entries map[[sha256.Size]byte]signatureCacheEntry
}

type signatureCacheEntry struct {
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

// put adds an entry. If the cache is full, put first deletes the expired entries. If it is still full, put discards all entries.
func (c *signatureCache) put(key [sha256.Size]byte, p contract.Signature, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.entries) >= maxCacheEntries {
		maps.DeleteFunc(c.entries, func(_ [sha256.Size]byte, entry signatureCacheEntry) bool { return !now.Before(entry.until) })
	}
	if c.entries == nil || len(c.entries) >= maxCacheEntries {
		c.entries = make(map[[sha256.Size]byte]signatureCacheEntry)
	}
	c.entries[key] = signatureCacheEntry{p, now.Add(cacheTTL)}
}
