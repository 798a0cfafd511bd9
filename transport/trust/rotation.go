package trust

import (
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// retiredFor is how long a gossip key still counts after the node has dropped it: others seal with it until they have heard of that.
const retiredFor = 10 * time.Second

// rotation is what a door remembers of the bundles before the present one.
type rotation struct {
	mu     sync.Mutex
	bundle *Bundle
	// seals are those of the bundle, and then the retired ones.
	seals []*seal
	// doubting is set from the moment a cluster secret is dropped until the cut. confirmed are the public keys that were shown with a
	// good certificate in that time.
	doubting  bool
	confirmed map[string]bool
	// cuts counts how often connections were told to check their peer again.
	cuts atomic.Uint64
}

// bundle returns the node's present one. All of the door asks here, so that it notices a change.
func (d *PeerAuth) bundle() (*Bundle, error) {
	r := &d.rotation
	r.mu.Lock()
	defer r.mu.Unlock()
	b, err := d.source.Bundle()
	if err != nil || b == r.bundle {
		return b, err
	}
	seals, now := slices.Clone(b.seals), time.Now()
	for _, old := range r.seals {
		if !counts(old.until, now) || slices.ContainsFunc(b.seals, func(s *seal) bool { return s.id == old.id }) {
			continue
		}
		retired := *old
		retired.retired = true
		if end := now.Add(retiredFor); counts(old.until, end) {
			retired.until = end
		}
		seals = append(seals, &retired)
		if b.derived && old.until.IsZero() { // each secret has one gossip key
			r.doubting, r.confirmed = true, make(map[string]bool)
		}
	}
	r.bundle, r.seals = b, seals
	d.given.forget() // they carry the former certificates
	d.checked.forget()
	return b, nil
}

// Retired reports whether a packet is sealed with a key that this node has dropped a moment ago. Open still takes it, for the sake of
// members that have not heard of that yet.
func (d *PeerAuth) Retired(packet []byte) bool {
	if len(packet) < sealedHead || packet[0] != sealedMark {
		return false
	}
	s := d.seal(binary.BigEndian.Uint32(packet[1:]))
	return s != nil && s.retired
}

// confirm notes that a peer has just shown a good certificate.
func (r *rotation) confirm(by *Bundle, c *x509.Certificate) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.doubting && by == r.bundle {
		r.confirmed[string(c.RawSubjectPublicKeyInfo)] = true
	}
}

func (r *rotation) isConfirmed(c *x509.Certificate) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.confirmed[string(c.RawSubjectPublicKeyInfo)]
}

// Trusts reports whether the other end of a connection would still be let in.
func (d *PeerAuth) Trusts(c net.Conn) bool {
	who := PeerOf(c)
	if who == nil || len(who.shown) == 0 {
		return true // it has shown nothing that could end
	}
	b, err := d.bundle()
	if err != nil {
		return true
	}
	// A gateway may have thousands of connections, so its certificates are verified once a second. A new bundle forgets that.
	now := time.Now()
	err = d.once(fmt.Appendf(nil, "holon peer\n%d\n%s", now.Unix(), who.chain), now, func() error {
		_, err := b.verify(who.shown, now)
		return err
	})
	return err == nil || d.rotation.isConfirmed(who.shown[0])
}

// Recheck ends the connections that rest on a cluster secret which this node has dropped, and does nothing where there is none. Call it
// regularly, and from one goroutine.
//
// A connection shows the certificates that its peer had when it was opened. So greet is called first, to connect to all members anew.
// Those that have a good certificate by now keep their old connections, with the calls and streams on them. Any other connection ends
// before it carries another byte.
func (d *PeerAuth) Recheck(greet func()) {
	before, err := d.bundle()
	r := &d.rotation
	r.mu.Lock()
	doubting := r.doubting
	r.mu.Unlock()
	if err != nil || !doubting {
		return
	}
	greet()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bundle == before { // or the next call begins again
		r.doubting = false
		r.cuts.Add(1)
	}
}

var errDropped = errors.New("the other node has only a cluster_secret that this node has dropped")

// check ends a connection that a cut has reached.
func (p *proved) check() error {
	d := p.who.door
	if d == nil {
		return nil
	}
	cuts := d.rotation.cuts.Load()
	if cuts == p.cuts.Load() {
		return nil
	}
	d.rotation.mu.Lock()
	doubting := d.rotation.doubting
	d.rotation.mu.Unlock()
	if !doubting && !d.Trusts(p) { // while in doubt, the next cut decides
		_ = p.NetConn().Close() // without the alert, which could wait for the peer
		return errDropped
	}
	p.cuts.Store(cuts)
	return nil
}
