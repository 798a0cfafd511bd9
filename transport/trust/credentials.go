package trust

import (
	"crypto/x509"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// retiredKeyGrace is how long a gossip key still counts after the node has dropped it: others seal with it until they have heard of that.
const retiredKeyGrace = 10 * time.Second

// rotation is what a door remembers of the bundles before the present one.
type credentials struct {
	source           Source
	signed, verified *signatureCache

	mu      sync.Mutex
	current *Bundle
	// keys are those of the bundle, and then the retired ones.
	keys []*gossipKey
	// recheckPending is set from the moment a cluster secret is dropped until the cut. confirmed are the public keys that were shown with a
	// good certificate in that time.
	recheckPending bool
	confirmed      map[string]bool
	// rechecks counts how often connections were told to check their peer again.
	rechecks atomic.Uint64
}

// bundle returns the node's present one. All of the door asks here, so that it notices a change.
func (c *credentials) bundle() (*Bundle, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b, err := c.source.Bundle()
	if err != nil || b == c.current {
		return b, err
	}
	keys, now := slices.Clone(b.gossipKeys), time.Now()
	for _, old := range c.keys {
		if !validAt(old.until, now) || slices.ContainsFunc(b.gossipKeys, func(s *gossipKey) bool { return s.id == old.id }) {
			continue
		}
		retired := *old
		retired.retired = true
		if end := now.Add(retiredKeyGrace); validAt(old.until, end) {
			retired.until = end
		}
		keys = append(keys, &retired)
		if b.fromSecret && old.until.IsZero() { // each secret has one gossip key
			c.recheckPending, c.confirmed = true, make(map[string]bool)
		}
	}
	c.current, c.keys = b, keys
	c.signed.clear() // they carry the former certificates
	c.verified.clear()
	return b, nil
}

func (c *credentials) gossipKeys() []*gossipKey {
	if _, err := c.bundle(); err != nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.keys
}

// findGossipKey returns the one with a number, nil for none that counts.
func (c *credentials) findGossipKey(id uint32) *gossipKey {
	for _, s := range c.gossipKeys() {
		if s.id == id && validAt(s.until, time.Now()) {
			return s
		}
	}
	return nil
}

func (c *credentials) trusts(peer *Peer) bool {
	if peer == nil || len(peer.certs) == 0 {
		return true // it has shown nothing that could end
	}
	b, err := c.bundle()
	if err != nil {
		return true
	}
	// A gateway may have thousands of connections, so its certificates are verified once a second. A new bundle forgets that.
	now := time.Now()
	err = c.verified.verifyOnce(fmt.Appendf(nil, "holon peer\n%d\n%s", now.Unix(), peer.chain), now, func() error {
		_, err := b.verify(peer.certs, now)
		return err
	})
	return err == nil || c.isConfirmed(peer.certs[0])
}

func (c *credentials) recheck(reconnect func()) {
	before, err := c.bundle()
	if err != nil || !c.isRecheckPending() {
		return
	}
	reconnect()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == before { // or the next call begins again
		c.recheckPending = false
		c.rechecks.Add(1)
	}
}

// confirm notes that a peer has just shown a good certificate.
func (c *credentials) confirm(verifiedWith *Bundle, cert *x509.Certificate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.recheckPending && verifiedWith == c.current {
		c.confirmed[string(cert.RawSubjectPublicKeyInfo)] = true
	}
}

func (c *credentials) isConfirmed(cert *x509.Certificate) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.confirmed[string(cert.RawSubjectPublicKeyInfo)]
}

func (c *credentials) isRecheckPending() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.recheckPending
}
