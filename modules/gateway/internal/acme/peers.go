package acme

import (
	"context"
	"slices"
	"sync"
	"time"

	"holon/modules/gateway"
)

const (
	// answer bounds a question to another gateway.
	answer = 3 * time.Second
	// pause is the time between two questions, however many clients want to see a proof.
	pause = 100 * time.Millisecond
	// patience is how long an order waits for gateways that do not answer: they may have the certificate, or be
	// of a release that gets none.
	patience = 15 * time.Second
)

// gossip is what a keeper has heard of others. One question is asked at a time.
type gossip struct {
	// asking has a token while a question is asked. Unlike a mutex it can be waited for while testing/synctest moves the clock.
	asking chan struct{}

	mu sync.Mutex
	// asked is when the last question was, silent since when not everybody answers, zero while all do.
	asked, silent time.Time
	// proofs are those of others' orders.
	proofs map[string]*pair
}

// turn waits until no other question is asked.
func (g *gossip) turn() (done func()) {
	g.asking <- struct{}{}
	return func() { <-g.asking }
}

func (g *gossip) since(t time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.asked.After(t)
}

func (g *gossip) proof(host string) *pair {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.proofs[host]
}

// heard is what came of a question to all others.
type heard struct {
	self    string
	replies map[string]gateway.CertificatesReply
	// enough says that nobody is to be waited for.
	enough bool
}

// leaves reports whether a host is another's to order for: of the first by name, or of one that is at it.
func (h heard) leaves(host string) bool {
	for node, r := range h.replies {
		if _, ordering := r.Proofs[host]; ordering || node < h.self && slices.Contains(r.Hosts, host) {
			return true
		}
	}
	return false
}

// ask is called by one goroutine at a time.
func (k *Keeper) ask(ctx context.Context, others []string) heard {
	began, replies := time.Now(), make([]gateway.CertificatesReply, len(others))
	errs := make([]error, len(others))
	q := k.request()
	within, done := context.WithTimeout(ctx, answer)
	defer done()
	var all sync.WaitGroup
	for i, node := range others {
		all.Go(func() { replies[i], errs[i] = k.p.Ask(within, node, q) })
	}
	all.Wait()
	h := heard{self: k.p.Self, replies: make(map[string]gateway.CertificatesReply), enough: true}
	proofs := make(map[string]*pair)
	for i, node := range others {
		if errs[i] != nil {
			k.p.Log.Debug("a gateway does not tell what certificates it has", "node", node, "err", errs[i])
			h.enough = false
			continue
		}
		h.replies[node] = replies[i]
		k.take(node, replies[i])
		for host, text := range replies[i].Proofs {
			if p, err := parsePair(text); err == nil {
				proofs[host] = p
			}
		}
	}
	g := &k.gossip
	g.mu.Lock()
	defer g.mu.Unlock()
	g.asked, g.proofs = began, proofs
	switch {
	case h.enough:
		g.silent = time.Time{}
	case g.silent.IsZero():
		g.silent = began
	default:
		h.enough = began.Sub(g.silent) >= patience
	}
	return h
}

// request tells others which certificates this gateway has.
func (k *Keeper) request() gateway.CertificatesRequest {
	k.mu.Lock()
	defer k.mu.Unlock()
	r := gateway.CertificatesRequest{Directory: k.p.Directory, Since: make(map[string]time.Time), Until: make(map[string]time.Time)}
	for host, n := range k.names {
		if n.pair != nil {
			r.Since[host], r.Until[host] = n.pair.Leaf.NotBefore, n.pair.until()
		}
	}
	return r
}

// lacking reports whether a certificate is newer than that of the gateway which asks. Earlier releases only say when theirs ends.
func lacking(r gateway.CertificatesRequest, host string, p *pair) bool {
	if since, known := r.Since[host]; known {
		return p.follows(since, r.Until[host])
	}
	return p.until().After(r.Until[host])
}

// take keeps what another gateway has and this one lacks. All come to have the account of the first by name.
func (k *Keeper) take(node string, r gateway.CertificatesReply) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(r.Account) > 0 && (k.account == nil || node < k.p.Self && string(r.Account) != string(k.account.text)) {
		if a, err := parseAccount(r.Account); err == nil {
			k.account = a
			k.keep(accountFile, a.text)
		}
	}
	for host, text := range r.Certificates {
		n := k.names[host]
		p, err := parsePair(text)
		if n == nil || err != nil || p.Leaf.VerifyHostname(host) != nil || !p.replaces(n.pair) {
			continue
		}
		n.has(p)
		k.keep(host, text)
		k.p.Log.Info("new certificate in use", "audit", "certificate", "host", host, "from", node, "until", p.until())
	}
}

// Tell answers another gateway.
func (k *Keeper) Tell(_ context.Context, r gateway.CertificatesRequest) (gateway.CertificatesReply, error) {
	if len(k.names) == 0 || r.Directory != k.p.Directory {
		return gateway.CertificatesReply{}, nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	out := gateway.CertificatesReply{Certificates: make(map[string][]byte), Proofs: make(map[string][]byte)}
	if k.account != nil {
		out.Account = k.account.text
	}
	for _, host := range k.p.Hosts {
		n := k.names[host]
		if !k.covered(host) {
			out.Hosts = append(out.Hosts, host)
		}
		if n.pair != nil && lacking(r, host, n.pair) {
			out.Certificates[host] = n.pair.text
		}
		if n.ordering {
			out.Proofs[host] = []byte{}
		}
		if n.proof != nil {
			out.Proofs[host] = n.proof.text
		}
	}
	return out, nil
}

// proofFor returns what the issuer is to see for a host, nil for a host that nobody orders a certificate for.
func (k *Keeper) proofFor(ctx context.Context, host string) *pair {
	came, n := time.Now(), k.names[host]
	if n == nil {
		return nil
	}
	k.mu.Lock()
	own := n.proof
	k.mu.Unlock()
	if own != nil {
		return own
	}
	defer k.gossip.turn()()
	if k.gossip.since(came) { // a poll for another handshake has begun in the meantime
		return k.gossip.proof(host)
	}
	if k.gossip.since(time.Now().Add(-pause)) {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil
		case <-k.ended:
			return nil
		}
	}
	others, _ := k.p.Others()
	k.ask(ctx, others)
	return k.gossip.proof(host)
}
