package acme

import (
	"context"
	"slices"
	"sync"
	"time"

	"holon/modules/gateway"
)

const (
	// peerCallTimeout limits a call to another gateway.
	peerCallTimeout = 3 * time.Second
	// minPeerPollInterval limits how often TLS handshakes can make this gateway ask its peers for an ACME challenge certificate.
	minPeerPollInterval = 100 * time.Millisecond
	// unreachablePeerTimeout is how long this gateway postpones ordering a certificate while another gateway does not respond. The
	// other gateway may already have the certificate. The wait is limited, because it may also run a release without ACME.
	unreachablePeerTimeout = 15 * time.Second
)

// peerState holds the results of polling the other gateways. Only one poll runs at a time.
type peerState struct {
	// pollLock is a mutex that is held while this gateway polls the other gateways. It is a channel, because testing/synctest cannot
	// advance its clock while a goroutine waits for a sync.Mutex.
	pollLock chan struct{}

	mu sync.Mutex
	// lastPollAt is when the last poll began. unreachableSince is when a peer began to fail, and is zero while all peers respond.
	lastPollAt, unreachableSince time.Time
	// challenges maps a host to the ACME challenge certificate of another gateway that is ordering a certificate for the host.
	challenges map[string]*keyPair
}

// acquirePollLock waits until no other poll runs, and returns the function that releases the lock.
func (s *peerState) acquirePollLock() (done func()) {
	s.pollLock <- struct{}{}
	return func() { <-s.pollLock }
}

func (s *peerState) polledSince(t time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastPollAt.After(t)
}

func (s *peerState) challengeCertificate(host string) *keyPair {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.challenges[host]
}

// peerPollResult holds the replies of the other gateways to one poll.
type peerPollResult struct {
	self    string
	replies map[string]gateway.CertificatesReply
	// mayOrder is true if this gateway may order certificates: all other gateways replied, or some have been unreachable for
	// unreachablePeerTimeout.
	mayOrder bool
}

// peerIsResponsibleFor reports whether another gateway should order the host's certificate. A gateway that is already ordering it
// stays responsible. Otherwise, among the gateways that serve the host, the gateway whose node name sorts first is responsible.
func (p peerPollResult) peerIsResponsibleFor(host string) bool {
	for node, r := range p.replies {
		if _, ordering := r.Proofs[host]; ordering || node < p.self && slices.Contains(r.Hosts, host) {
			return true
		}
	}
	return false
}

// pollPeers calls all other gateways, and imports their certificates and challenges. The caller holds the lock from acquirePollLock.
func (m *Manager) pollPeers(ctx context.Context, others []string) peerPollResult {
	began, replies := time.Now(), make([]gateway.CertificatesReply, len(others))
	errs := make([]error, len(others))
	request := m.newCertificatesRequest()
	callCtx, done := context.WithTimeout(ctx, peerCallTimeout)
	defer done()
	var all sync.WaitGroup
	for i, node := range others {
		all.Go(func() { replies[i], errs[i] = m.params.CallPeer(callCtx, node, request) })
	}
	all.Wait()
	result := peerPollResult{self: m.params.Self, replies: make(map[string]gateway.CertificatesReply), mayOrder: true}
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

// newCertificatesRequest builds the request that lists this gateway's certificates.
func (m *Manager) newCertificatesRequest() gateway.CertificatesRequest {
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

// importFromPeer installs and saves a peer's newer certificates. It also takes the account of a peer whose name sorts first, so that
// all gateways end up with the same account.
func (m *Manager) importFromPeer(node string, r gateway.CertificatesReply) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(r.Account) > 0 && (m.account == nil || node < m.params.Self && string(r.Account) != string(m.account.pem)) {
		if a, err := parseAccount(r.Account); err == nil {
			m.account = a
			m.saveToDisk(accountFile, a.pem)
		}
	}
	for host, text := range r.Certificates {
		h := m.hosts[host]
		p, err := parseKeyPair(text)
		if h == nil || err != nil || p.Leaf.VerifyHostname(host) != nil || !p.shouldReplace(h.cert) {
			continue
		}
		h.setCertificate(p)
		m.saveToDisk(host, text)
		m.params.Log.Info("new certificate in use", "audit", "certificate", "host", host, "from", node, "until", p.notAfter())
	}
}

// HandlePeerRequest returns this gateway's account, challenges and newer certificates to another gateway.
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
		if !m.coveredByCertificateFile(host) {
			out.Hosts = append(out.Hosts, host)
		}
		if h.cert != nil && h.cert.newerThan(r.Since[host], r.Until[host]) {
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

// challengeCertificate returns the temporary certificate that proves control of a host to the certificate authority (ACME
// tls-alpn-01). If this gateway has none, it polls the other gateways. It returns nil if no gateway is ordering a certificate for the
// host.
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
	defer m.peers.acquirePollLock()()
	if m.peers.polledSince(arrivedAt) { // a poll for another handshake has begun in the meantime
		return m.peers.challengeCertificate(host)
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
	return m.peers.challengeCertificate(host)
}
