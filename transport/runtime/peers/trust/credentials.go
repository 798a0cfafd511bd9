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

// credentials holds the node's current certificate and keys, and handles their replacement. It accepts replaced gossip keys for a
// grace period. When an operator removes one of the cluster's shared secrets, it makes all connections verify their peers again.
type credentials struct {
	source Source
	// signed caches this node's signatures of caller identities, and verified caches successful verifications. Every call between
	// nodes uses these caches. They are cleared whenever the node's certificate or keys change.
	signed, verified signatureCache

	// mu guards the fields below, except for rechecks. It is locked before the locks of the Source and of the caches.
	mu      sync.Mutex
	current *Bundle
	// keys has the node's current gossip encryption keys, followed by recently replaced keys that it still accepts.
	keys []*gossipKey
	// recheckPending is true while the peers must be verified again, because an operator has removed one of the cluster's shared
	// secrets. confirmed has the public keys of the peers that have passed this verification.
	recheckPending bool
	confirmed      map[string]bool
	// rechecks counts how often all peers were verified again because one of the cluster's shared secrets was removed. When the count
	// changes, every open connection checks whether its peer is still trusted.
	rechecks atomic.Uint64
}

// bundle returns the node's current certificate and keys. All code must call bundle instead of reading the Source, because bundle also
// detects and handles their replacement.
func (c *credentials) bundle() (*Bundle, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b, err := c.source.Bundle()
	if err != nil || b == c.current {
		return b, err
	}
	keys, now := slices.Clone(b.gossipKeys), time.Now()
	for _, old := range c.keys {
		if !isUnexpired(old.until, now) || slices.ContainsFunc(b.gossipKeys, func(s *gossipKey) bool { return s.id == old.id }) {
			continue
		}
		retired := *old
		retired.retired = true
		if end := now.Add(retiredKeyGrace); isUnexpired(old.until, end) {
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

// gossipKeys returns the current gossip encryption keys and the recently replaced keys. It returns nil if the node's credentials
// cannot be read.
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
		if s.id == id && isUnexpired(s.until, time.Now()) {
			return s
		}
	}
	return nil
}

// trusts reports whether the peer of an open connection would still be accepted with the node's current credentials.
func (c *credentials) trusts(peer *Peer) bool {
	if peer == nil || len(peer.certs) == 0 {
		return true // The peer has no certificate that could become invalid.
	}
	b, err := c.bundle()
	if err != nil {
		return true
	}
	// A gateway may have thousands of connections, so the result for a certificate chain is cached for one second. The cache is
	// cleared when this node's credentials change.
	now := time.Now()
	err = c.verified.verifyOnce(fmt.Appendf(nil, "holon peer\n%d\n%s", now.Unix(), peer.chain), now, func() error {
		_, err := b.verifyChain(peer.certs, now)
		return err
	})
	return err == nil || c.isPeerReverified(peer.certs[0])
}

// reverifyPeers verifies all peers again if one of the cluster's shared secrets was removed. It first calls reconnect, so that the
// peers present their current certificates. It then makes each open connection check its peer.
func (c *credentials) reverifyPeers(reconnect func()) {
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

// recordVerifiedPeer records that a peer still has a valid certificate after one of the cluster's shared secrets was removed. The
// peer's older connections may then stay open.
func (c *credentials) recordVerifiedPeer(verifiedWith *Bundle, cert *x509.Certificate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.recheckPending && verifiedWith == c.current {
		c.confirmed[string(cert.RawSubjectPublicKeyInfo)] = true
	}
}

func (c *credentials) isPeerReverified(cert *x509.Certificate) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.confirmed[string(cert.RawSubjectPublicKeyInfo)]
}

func (c *credentials) isRecheckPending() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.recheckPending
}
