package acme

import (
	"context"
	"slices"
	"sync"
	"time"

	"holon/modules/gateway"
)

const (
	// peerCallTimeout bounds a question to another gateway.
	peerCallTimeout = 3 * time.Second
	// minPeerPollInterval is the time between two questions, however many clients want to see a proof.
	minPeerPollInterval = 100 * time.Millisecond
	// unreachablePeerTimeout is how long an order waits for gateways that do not answer: they may have the certificate, or be
	// of a release that gets none.
	unreachablePeerTimeout = 15 * time.Second
)

// peerState is what a keeper has heard of others. One question is asked at a time.
type peerState struct {
	// pollLock has a token while a question is asked. Unlike a mutex it can be waited for while testing/synctest moves the clock.
	pollLock chan struct{}

	mu sync.Mutex
	// lastPollAt is when the last question was, silent since when not everybody answers, zero while all do.
	lastPollAt, unreachableSince time.Time
	// challenges are those of others' orders.
	challenges map[string]*keyPair
}

// lockPoll waits until no other question is asked.
func (s *peerState) lockPoll() (done func()) {
	s.pollLock <- struct{}{}
	return func() { <-s.pollLock }
}

func (s *peerState) polledSince(t time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastPollAt.After(t)
}

func (s *peerState) challenge(host string) *keyPair {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.challenges[host]
}

// pollResult is what came of a question to all others.
type pollResult struct {
	self    string
	replies map[string]gateway.CertificatesReply
	// mayOrder says that nobody is to be waited for.
	mayOrder bool
}

// peerOrders reports whether a host is another's to order for: of the first by name, or of one that is at it.
func (p pollResult) peerOrders(host string) bool {
	for node, r := range p.replies {
		if _, ordering := r.Proofs[host]; ordering || node < p.self && slices.Contains(r.Hosts, host) {
			return true
		}
	}
	return false
}

// pollPeers is called by one goroutine at a time.
func (m *Manager) pollPeers(ctx context.Context, others []string) pollResult {
	began, replies := time.Now(), make([]gateway.CertificatesReply, len(others))
	errs := make([]error, len(others))
	request := m.peerRequest()
	callCtx, done := context.WithTimeout(ctx, peerCallTimeout)
	defer done()
	var all sync.WaitGroup
	for i, node := range others {
		all.Go(func() { replies[i], errs[i] = m.params.CallPeer(callCtx, node, request) })
	}
	all.Wait()
	result := pollResult{self: m.params.Self, replies: make(map[string]gateway.CertificatesReply), mayOrder: true}
	proofs := make(map[string]*keyPair)
	for i, node := range others {
		if errs[i] != nil {
			m.params.Log.Debug("could not get the certificates of another gateway", "node", node, "err", errs[i])
			result.mayOrder = false
			continue
		}
		result.replies[node] = replies[i]
		m.importFromPeer(node, replies[i])
		for host, text := range replies[i].Proofs {
			if p, err := parseKeyPair(text); err == nil {
				proofs[host] = p
			}
		}
	}
	g := &m.peers
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lastPollAt, g.challenges = began, proofs
	switch {
	case result.mayOrder:
		g.unreachableSince = time.Time{}
	case g.unreachableSince.IsZero():
		g.unreachableSince = began
	default:
		result.mayOrder = began.Sub(g.unreachableSince) >= unreachablePeerTimeout
	}
	return result
}

// peerRequest tells others which certificates this gateway has.
func (m *Manager) peerRequest() gateway.CertificatesRequest {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := gateway.CertificatesRequest{Directory: m.params.Directory, Since: make(map[string]time.Time), Until: make(map[string]time.Time)}
	for host, h := range m.hosts {
		if h.cert != nil {
			r.Since[host], r.Until[host] = h.cert.Leaf.NotBefore, h.cert.notAfter()
		}
	}
	return r
}

// peerNeeds reports whether a certificate is newer than that of the gateway which asks. Earlier releases only say when theirs ends.
func peerNeeds(r gateway.CertificatesRequest, host string, p *keyPair) bool {
	if since, known := r.Since[host]; known {
		return p.newerThan(since, r.Until[host])
	}
	return p.notAfter().After(r.Until[host])
}

// importFromPeer keeps what another gateway has and this one lacks. All come to have the account of the first by name.
func (m *Manager) importFromPeer(node string, r gateway.CertificatesReply) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(r.Account) > 0 && (m.account == nil || node < m.params.Self && string(r.Account) != string(m.account.pem)) {
		if a, err := parseAccount(r.Account); err == nil {
			m.account = a
			m.save(accountFile, a.pem)
		}
	}
	for host, text := range r.Certificates {
		h := m.hosts[host]
		p, err := parseKeyPair(text)
		if h == nil || err != nil || p.Leaf.VerifyHostname(host) != nil || !p.replaces(h.cert) {
			continue
		}
		h.setCertificate(p)
		m.save(host, text)
		m.params.Log.Info("new certificate in use", "audit", "certificate", "host", host, "from", node, "until", p.notAfter())
	}
}

// HandlePeerRequest answers another gateway.
func (m *Manager) HandlePeerRequest(_ context.Context, r gateway.CertificatesRequest) (gateway.CertificatesReply, error) {
	if len(m.hosts) == 0 || r.Directory != m.params.Directory {
		return gateway.CertificatesReply{}, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	out := gateway.CertificatesReply{Certificates: make(map[string][]byte), Proofs: make(map[string][]byte)}
	if m.account != nil {
		out.Account = m.account.pem
	}
	for _, host := range m.params.Hosts {
		h := m.hosts[host]
		if !m.coveredByFile(host) {
			out.Hosts = append(out.Hosts, host)
		}
		if h.cert != nil && peerNeeds(r, host, h.cert) {
			out.Certificates[host] = h.cert.pem
		}
		if h.ordering {
			out.Proofs[host] = []byte{}
		}
		if h.challenge != nil {
			out.Proofs[host] = h.challenge.pem
		}
	}
	return out, nil
}

// challengeCertificate returns what the issuer is to see for a host, nil for a host that nobody orders a certificate for.
func (m *Manager) challengeCertificate(ctx context.Context, host string) *keyPair {
	arrivedAt, h := time.Now(), m.hosts[host]
	if h == nil {
		return nil
	}
	m.mu.Lock()
	own := h.challenge
	m.mu.Unlock()
	if own != nil {
		return own
	}
	defer m.peers.lockPoll()()
	if m.peers.polledSince(arrivedAt) { // a poll for another handshake has begun in the meantime
		return m.peers.challenge(host)
	}
	if m.peers.polledSince(time.Now().Add(-minPeerPollInterval)) {
		select {
		case <-time.After(minPeerPollInterval):
		case <-ctx.Done():
			return nil
		case <-m.stopped:
			return nil
		}
	}
	others, _ := m.params.Peers()
	m.pollPeers(ctx, others)
	return m.peers.challenge(host)
}
