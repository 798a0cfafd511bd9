package trust

import (
	"crypto/x509"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// retiredKeyGrace is for how long a node still accepts a gossip key that it has dropped. Other nodes use the key until gossip has
// informed them of the change.
const retiredKeyGrace = 10 * time.Second

// credentials tracks the node's current bundle, and handles the transition when the Source replaces it. It keeps dropped gossip keys
// for a grace period, and has connections verified again after a cluster secret was dropped.
type credentials struct {
	source Source
	// signed caches this node's signatures of principals, and verified the successful verifications. Both are on the path of every
	// call between nodes, and are cleared whenever the bundle changes.
	signed, verified signatureCache

	// mu guards the fields below, except for rechecks. It is locked before the locks of the Source and of the caches.
	mu      sync.Mutex
	current *Bundle
	// keys has the gossip keys of the current bundle, followed by the retired ones.
	keys []*gossipKey
	// recheckPending is true from the moment a cluster secret is dropped until recheck completes. confirmed has the public keys of the
	// peers that presented a valid certificate in that time.
	recheckPending bool
	confirmed      map[string]bool
	// rechecks counts the completed rechecks. When it changes, every connection verifies its peer again.
	rechecks atomic.Uint64
}

// bundle returns the node's current bundle. All code must get the bundle here, so that a change of the Source is detected.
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
		if b.fromSecret && old.until.IsZero() { // Each cluster secret has one gossip key, so a secret was dropped.
			c.recheckPending, c.confirmed = true, make(map[string]bool)
		}
	}
	c.current, c.keys = b, keys
	c.signed.clear() // The cached signatures carry the old certificates.
	c.verified.clear()
	return b, nil
}

// gossipKeys returns the current and the retired gossip keys, or nil if the bundle cannot be read.
func (c *credentials) gossipKeys() []*gossipKey {
	if _, err := c.bundle(); err != nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.keys
}

// findGossipKey returns the gossip key with the given id, or nil if it is unknown or has expired.
func (c *credentials) findGossipKey(id uint32) *gossipKey {
	for _, s := range c.gossipKeys() {
		if s.id == id && validAt(s.until, time.Now()) {
			return s
		}
	}
	return nil
}

// trusts implements PeerAuth.Trusts.
func (c *credentials) trusts(peer *Peer) bool {
	if peer == nil || len(peer.certs) == 0 {
		return true // The peer has no certificate that could become invalid.
	}
	b, err := c.bundle()
	if err != nil {
		return true
	}
	// A gateway may have thousands of connections, so the result for a chain is cached for one second. A new bundle clears the cache.
	now := time.Now()
	err = c.verified.verifyOnce(fmt.Appendf(nil, "holon peer\n%d\n%s", now.Unix(), peer.chain), now, func() error {
		_, err := b.verify(peer.certs, now)
		return err
	})
	return err == nil || c.isConfirmed(peer.certs[0])
}

// recheck implements PeerAuth.Recheck.
func (c *credentials) recheck(reconnect func()) {
	before, err := c.bundle()
	if err != nil || !c.isRecheckPending() {
		return
	}
	reconnect()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == before { // If the bundle has changed again, the next call starts over.
		c.recheckPending = false
		c.rechecks.Add(1)
	}
}

// confirm records, while a recheck is pending, that a peer has presented a certificate that is valid under the current bundle.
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
