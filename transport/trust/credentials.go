package trust

import (
	"crypto/x509"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// retiredFor is how long a gossip key still counts after the node has dropped it: others seal with it until they have heard of that.
const retiredFor = 10 * time.Second

// rotation is what a door remembers of the bundles before the present one.
type credentials struct {
	source           Source
	signed, verified *words

	mu      sync.Mutex
	current *Bundle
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
func (r *credentials) bundle() (*Bundle, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	b, err := r.source.Bundle()
	if err != nil || b == r.current {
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
	r.current, r.seals = b, seals
	r.signed.forget() // they carry the former certificates
	r.verified.forget()
	return b, nil
}

func (r *credentials) allSeals() []*seal {
	if _, err := r.bundle(); err != nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.seals
}

// seal returns the one with a number, nil for none that counts.
func (r *credentials) seal(id uint32) *seal {
	for _, s := range r.allSeals() {
		if s.id == id && counts(s.until, time.Now()) {
			return s
		}
	}
	return nil
}

func (r *credentials) trusts(who *Peer) bool {
	if who == nil || len(who.shown) == 0 {
		return true // it has shown nothing that could end
	}
	b, err := r.bundle()
	if err != nil {
		return true
	}
	// A gateway may have thousands of connections, so its certificates are verified once a second. A new bundle forgets that.
	now := time.Now()
	err = r.verified.once(fmt.Appendf(nil, "holon peer\n%d\n%s", now.Unix(), who.chain), now, func() error {
		_, err := b.verify(who.shown, now)
		return err
	})
	return err == nil || r.isConfirmed(who.shown[0])
}

func (r *credentials) recheck(greet func()) {
	before, err := r.bundle()
	if err != nil || !r.isDoubting() {
		return
	}
	greet()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == before { // or the next call begins again
		r.doubting = false
		r.cuts.Add(1)
	}
}

// confirm notes that a peer has just shown a good certificate.
func (r *credentials) confirm(by *Bundle, c *x509.Certificate) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.doubting && by == r.current {
		r.confirmed[string(c.RawSubjectPublicKeyInfo)] = true
	}
}

func (r *credentials) isConfirmed(c *x509.Certificate) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.confirmed[string(c.RawSubjectPublicKeyInfo)]
}

func (r *credentials) isDoubting() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.doubting
}
