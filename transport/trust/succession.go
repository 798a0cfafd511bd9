package trust

import (
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"slices"
	"time"
)

// formerKept is for how long nodes that were away can still get a certificate with one of a former authority.
const formerKept = renewable

// Next returns the authority that takes the place of this one. Nodes trust this one and all before it no longer than until, by which all
// have to have a certificate of the next. It is signed by this one too, so nobody needs to know it before nodes show its certificates. The
// nodes that are removed get none, and need a token to come back.
func (a *Authority) Next(now, until time.Time, removed ...string) (*Authority, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	next := &Authority{key: key.(*ecdsa.PrivateKey)}
	for _, r := range a.removed {
		if now.Sub(r.at) < formerKept+Lifetime {
			next.removed = append(next.removed, r)
		}
	}
	for _, node := range removed {
		next.removed = append(next.removed, removal{node: node, at: now, last: fingerprint(a.cert)})
	}
	// Nodes of earlier releases tell authorities apart by name, so two of one second must differ in more than the time.
	name := fmt.Sprintf("holon cluster %s since %s after %.8s", a.Cluster(), now.UTC().Format(time.RFC3339), fingerprint(a.cert))
	template := authorityTemplate(a.Cluster(), name)
	if next.cert, err = sign(template, template, key.Public(), key); err != nil {
		return nil, err
	}
	bridge, err := sign(template, a.cert, key.Public(), a.key)
	if err != nil {
		return nil, err
	}
	until = until.UTC().Truncate(time.Second)
	next.former = []certificate{{a.cert, until}}
	for _, c := range a.former {
		if now.Sub(c.until) < formerKept {
			next.former = append(next.former, c)
		}
	}
	next.bridges = []certificate{{Certificate: bridge}}
	for _, c := range a.bridges {
		if next.formerIndex(fingerprint(c.Certificate)) >= 0 { // a bridge has no end but that of its authority, and goes with it
			next.bridges = append(next.bridges, c)
		}
	}
	own, err := a.secret()
	if err != nil {
		return nil, err
	}
	next.secrets = []secret{{own, until}}
	for _, s := range a.secrets {
		if counts(s.until, now) {
			next.secrets = append(next.secrets, s)
		}
	}
	endInOrder(next.former, next.secrets)
	return next, nil
}

// endInOrder ends each former authority and gossip secret no later than the one that replaced it. Both lists have the newest first.
// Otherwise a removed node would stay in by an older certificate, for as long as an earlier rotation allowed.
func endInOrder(certs []certificate, secrets []secret) {
	var limit time.Time
	shorten := func(until *time.Time) {
		if !until.IsZero() {
			if counts(limit, *until) {
				limit = *until
			}
			*until = limit
		}
	}
	for i := range certs {
		shorten(&certs[i].until)
	}
	limit = time.Time{}
	for i := range secrets {
		shorten(&secrets[i].until)
	}
}

// removalOf returns the removal that keeps a node's certificate from being renewed, nil for none. The node may have come back since.
func (a *Authority) removalOf(node string, c *x509.Certificate) *removal {
	for _, r := range slices.Backward(a.removed) {
		if r.node == node && !a.signedAfter(r, c) {
			return &r
		}
	}
	return nil
}

// signedAfter reports whether a node got its certificate after a removal.
func (a *Authority) signedAfter(r removal, c *x509.Certificate) bool {
	if r.last == "" {
		return c.NotBefore.Add(backdated).After(r.at)
	}
	later := a.former
	if i := a.formerIndex(r.last); i >= 0 {
		later = a.former[:i]
	}
	signer := func(by certificate) bool { return c.CheckSignatureFrom(by.Certificate) == nil }
	return signer(certificate{Certificate: a.cert}) || slices.ContainsFunc(later, signer)
}

// formerIndex returns where an authority is among the former ones, or -1.
func (a *Authority) formerIndex(key string) int {
	return slices.IndexFunc(a.former, func(c certificate) bool { return fingerprint(c.Certificate) == key })
}

// fingerprint names the key of an authority.
func fingerprint(c *x509.Certificate) string { return hex.EncodeToString(pinOf(c)) }
