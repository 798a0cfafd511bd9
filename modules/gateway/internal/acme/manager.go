package acme

import (
	"cmp"
	"context"
	"crypto"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"time"

	"holon/modules/gateway"
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/modules/runtime/upgrade"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/wake"
)

const (
	// These intervals set how often the manager checks and updates its certificates. busyInterval applies while a certificate is
	// missing or due for renewal, and idleInterval at all other times.
	busyInterval, idleInterval = time.Second, 10 * time.Second
	// orderTimeout limits how long it may take to obtain one certificate from the certificate authority.
	orderTimeout = 2 * time.Minute
	// maxConcurrentOrders limits the number of hosts for which the manager contacts the certificate authority at the same time.
	maxConcurrentOrders = 4
	// retryHint is advice for the operator on how to retry a failed certificate order without waiting.
	retryHint = "when you have fixed the cause, holon routes reload or SIGHUP tries again at once"
)

// Params configures New.
type Params struct {
	// Hosts lists the hosts that need certificates. If it is empty, the manager orders nothing.
	Hosts []string
	// Directory is the directory URL of the ACME server. Certificates that were obtained from another ACME server are not used.
	Directory string
	Issuer    Issuer
	// File is the operator's own certificate, which takes precedence for its hosts. It may be nil.
	File *httpapi.Certificate
	// FilePath is where File was loaded from.
	FilePath string
	// DataDir is the node's data dir, which other gateways may share.
	DataDir string
	// HandshakeWait is how long a handshake may wait for the first certificate of a host.
	HandshakeWait time.Duration
	// Self is the name of this node.
	Self string
	// Peers returns the other live gateways, and whether clients can reach this gateway yet.
	Peers func() (names []string, serving bool)
	// CallPeer requests the certificates of another gateway.
	CallPeer func(ctx context.Context, node string, r gateway.CertificatesRequest) (gateway.CertificatesReply, error)
	// PublicAddr returns the address of the public port, for log messages.
	PublicAddr func() string
	Log        *slog.Logger
}

// Manager holds the TLS certificates of the public port, and renews them between Start and Stop.
//
// mu guards account and the fields of each hostState. The hosts map does not change after New. The lock order is peers.pollLock, then
// mu.
type Manager struct {
	params Params
	store  diskStore

	group  sync.WaitGroup
	cancel context.CancelFunc
	// stopped is closed by Stop. Closing it wakes the TLS handshakes that wait for a certificate.
	stopped chan struct{}
	// retryNow wakes the manager's background goroutine when an operator wants failed certificate orders to be retried.
	retryNow chan struct{}

	peers peerState

	mu      sync.Mutex
	account *account
	hosts   map[string]*hostState
}

// hostState holds the TLS certificate of one host, and the state of the ACME orders for that host. The certificate is nil until the
// first order succeeds or a copy is loaded.
type hostState struct {
	host string
	cert *keyPair
	// firstCertReady is closed when the host gets its first certificate.
	firstCertReady chan struct{}
	// ordering is true while this gateway is ordering a certificate for the host. challenge is the temporary certificate that proves
	// control of the host to the certificate authority. It is nil until the authority has sent its challenge.
	ordering  bool
	challenge *keyPair
	renewal   renewalPlan
	// backoff delays the next certificate order for this host. backoffUnsaved is true if the backoff could not be saved to disk.
	backoff        orderBackoff
	backoffUnsaved bool
}

// setCertificate installs a new certificate for the host. It clears the previous certificate's renewal schedule and the delay before
// the next order. The caller holds Manager.mu, or runs during Start.
func (h *hostState) setCertificate(p *keyPair) {
	if h.cert == nil {
		close(h.firstCertReady)
	}
	h.cert, h.renewal, h.backoff, h.backoffUnsaved = p, renewalPlan{}, orderBackoff{}, false
}

// isCertificateOrderDue reports whether the host needs a new certificate and the backoff allows an order.
func (h *hostState) isCertificateOrderDue(now time.Time) bool {
	return !now.Before(h.backoff.Next) && (h.cert == nil || !now.Before(h.renewal.renewAt(h.cert.Leaf)))
}

// isRenewalWindowPollDue reports whether it is time to ask the certificate authority again when to renew the certificate. ACME clients
// must not ask that for an expired certificate.
func (h *hostState) isRenewalWindowPollDue(now time.Time) bool {
	return h.cert != nil && now.Before(h.cert.notAfter()) && !now.Before(h.renewal.nextPollAt)
}

// New returns a Manager that has no certificates until Start is called.
func New(p Params) *Manager {
	m := &Manager{params: p, store: newDiskStore(p.DataDir, p.Directory), hosts: make(map[string]*hostState)}
	m.stopped, m.retryNow, m.peers.pollLock = make(chan struct{}), make(chan struct{}, 1), make(chan struct{}, 1)
	for _, host := range p.Hosts {
		m.hosts[host] = &hostState{host: host, firstCertReady: make(chan struct{})}
	}
	return m
}

// Start loads the saved certificates, and begins to order missing ones in the background.
func (m *Manager) Start(ctx context.Context) error {
	ctx, m.cancel = context.WithCancel(context.WithoutCancel(ctx))
	if len(m.hosts) == 0 {
		return nil
	}
	if err := upgrade.MoveCertificates(m.params.DataDir); err != nil {
		return fmt.Errorf("move the certificates of an earlier release to %s: %w; move or delete that file yourself", m.store, err)
	}
	if err := m.loadFromDisk(); err != nil {
		return fmt.Errorf("read the certificates in %s: %w", m.store, err)
	}
	m.params.Log.Info("certificates come from an issuer", "hosts", m.params.Hosts, "issuer", m.params.Directory, "hint", reachabilityHint(m.params.PublicAddr()))
	if kind := ephemeralStorageKind(m.params.DataDir); kind != "" {
		m.params.Log.Warn("the certificates are in temporary storage: when it is lost and no other gateway runs, new ones are ordered", "data_dir", m.params.DataDir,
			"storage", kind, "hint", "put the data dir on a volume that lasts; Let's Encrypt issues only five certificates a week for one name")
	}
	for _, s := range m.CertificateStates() {
		if s.Fault != "" && time.Until(s.NextOrder) > 0 {
			m.params.Log.Warn("the next order of a certificate waits, because the last one failed", "host", s.Hosts[0], "err", s.Fault, "next_try", s.NextOrder, "retry", retryHint)
		}
	}
	m.group.Go(func() { m.run(ctx) })
	return nil
}

// Stop cancels the running certificate orders, and waits until the background goroutine has ended.
func (m *Manager) Stop() {
	m.cancel()
	close(m.stopped)
	m.group.Wait()
}

// RetryFailedOrders makes the manager retry failed certificate orders now, without waiting for the results. A Retry-After from the
// certificate authority still applies.
func (m *Manager) RetryFailedOrders() { wake.Notify(m.retryNow) }

// CertificateStates returns the status of each certificate. The operator's certificate file comes first, if there is one. The hosts
// that the file does not cover follow in the order of the settings.
func (m *Manager) CertificateStates() (all []gatewaystatus.Certificate) {
	if m.params.File != nil {
		leaf := m.params.File.Leaf()
		all = append(all, gatewaystatus.Certificate{Hosts: leaf.DNSNames, File: m.params.FilePath, Until: leaf.NotAfter})
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, host := range m.params.Hosts {
		h := m.hosts[host]
		if m.coveredByCertificateFile(host) {
			continue
		}
		s := gatewaystatus.Certificate{Hosts: []string{host}}
		if h.cert != nil {
			s.Until = h.cert.notAfter()
		}
		if h.backoff.LastError != "" {
			s.Fault, s.NextOrder = h.backoff.LastError, h.backoff.Next
		}
		all = append(all, s)
	}
	return all
}

// run periodically obtains missing certificates and renews expiring certificates, until ctx ends.
func (m *Manager) run(ctx context.Context) {
	for {
		wait := idleInterval
		if soon := m.updateCertificates(ctx); soon || m.anyCertificateMissing() {
			wait = busyInterval
		}
		select {
		case <-time.After(wait):
		case <-m.retryNow:
			m.clearBackoffs()
		case <-ctx.Done():
			return
		}
	}
}

// updateCertificates brings the certificates up to date. It first copies newer certificates from the other gateways. It then orders the
// certificates that are still due, unless another gateway is responsible for them. It reports whether work is left.
func (m *Manager) updateCertificates(ctx context.Context) (workLeft bool) {
	others, serving := m.params.Peers()
	if !serving {
		return true // the issuer could not reach this gateway yet, and the list of peers may be incomplete
	}
	if m.anyCertificateMissing() {
		m.reloadSharedStore()
	}
	endTurn := m.peers.acquirePollLock()
	polled := m.pollPeers(ctx, others)
	endTurn()
	if !polled.mayOrder {
		return false
	}
	if len(m.selectDueHosts(polled, (*hostState).isCertificateOrderDue)) > 0 {
		if unlock, ok := m.store.lock(); ok {
			m.reloadSharedStore() // the previous holder of the lock may have ordered these certificates
			forEachHost(ctx, m.selectDueHosts(polled, (*hostState).isCertificateOrderDue), m.orderCertificate)
			unlock()
		}
	}
	forEachHost(ctx, m.selectDueHosts(polled, (*hostState).isRenewalWindowPollDue), m.pollRenewalWindow)
	return len(m.selectDueHosts(polled, (*hostState).isCertificateOrderDue)) > 0
}

// selectDueHosts returns the hosts for which due returns true, in their configured order. It leaves out a host if another gateway is
// responsible for ordering its certificate.
func (m *Manager) selectDueHosts(polled peerPollResult, due func(*hostState, time.Time) bool) (hosts []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, host := range m.params.Hosts {
		if due(m.hosts[host], time.Now()) && !m.coveredByCertificateFile(host) && !polled.peerIsResponsibleFor(host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// anyCertificateMissing reports whether a host has no certificate at all.
func (m *Manager) anyCertificateMissing() bool {
	return len(m.selectDueHosts(peerPollResult{}, func(h *hostState, _ time.Time) bool { return h.cert == nil })) > 0
}

// coveredByCertificateFile reports whether the certificate file is valid for a host.
func (m *Manager) coveredByCertificateFile(host string) bool {
	return m.params.File != nil && m.params.File.Leaf().VerifyHostname(host) == nil
}

// forEachHost calls do for up to maxConcurrentOrders hosts at a time, until ctx ends.
func forEachHost(ctx context.Context, hosts []string, do func(context.Context, string)) {
	for batch := range slices.Chunk(hosts, maxConcurrentOrders) {
		if ctx.Err() != nil {
			return
		}
		var calls sync.WaitGroup
		for _, host := range batch {
			calls.Go(func() { do(ctx, host) })
		}
		calls.Wait()
	}
}

// orderCertificate orders a certificate for a host. It records the certificate or the error, and the earliest time for the next order.
func (m *Manager) orderCertificate(ctx context.Context, host string) {
	callCtx, done := context.WithTimeout(ctx, orderTimeout)
	defer done()
	h := m.hosts[host]
	m.mu.Lock()
	h.ordering = true
	before := h.backoff
	m.setBackoff(h, before.withOrderStarted(time.Now()))
	m.mu.Unlock()
	p, err := m.obtainCertificate(callCtx, host)
	m.mu.Lock()
	defer m.mu.Unlock()
	h.ordering, h.challenge = false, nil
	switch {
	case err == nil:
		h.setCertificate(p)
		m.saveToDisk(host, p.pem)
		m.setBackoff(h, backoffAfterSuccess(time.Now(), p.notAfter()))
		m.params.Log.Info("new certificate in use", "audit", "certificate", "host", host, "issuer", m.params.Directory, "until", p.notAfter())
	case ctx.Err() == nil:
		m.setBackoff(h, before.afterFailure(time.Now(), err))
		attrs := []any{"host", host, "err", err, "next_try", h.backoff.Next, "retry", retryHint}
		if hint := failureHint(err, m.params.PublicAddr()); hint != "" {
			attrs = append(attrs, "hint", hint)
		}
		if h.cert != nil {
			attrs = append(attrs, "old_one_ends", h.cert.notAfter())
		}
		m.params.Log.Warn("no new certificate", attrs...)
	}
}

// obtainCertificate gets a certificate from the issuer, and verifies that it is valid for the host.
func (m *Manager) obtainCertificate(ctx context.Context, host string) (*keyPair, error) {
	a, err := m.accountKey()
	if err != nil {
		return nil, fmt.Errorf("make a key for the account: %w", err)
	}
	c, err := m.params.Issuer.Order(ctx, a, host, func(proof tls.Certificate) error {
		p, err := newKeyPair(proof)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.hosts[host].challenge = p
		return err
	})
	if err != nil {
		return nil, err
	}
	p, err := newKeyPair(c)
	if err == nil {
		err = p.Leaf.VerifyHostname(host)
	}
	if err != nil {
		return nil, fmt.Errorf("the issuer sent an unusable certificate: %w", err)
	}
	return p, nil
}

// accountKey returns the key of the ACME account, and creates one if there is none.
func (m *Manager) accountKey() (crypto.Signer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.account == nil {
		a, err := newAccount()
		if err != nil {
			return nil, err
		}
		m.account = a
		m.saveToDisk(accountFile, a.pem)
	}
	return m.account.key, nil
}

// pollRenewalWindow asks the certificate authority when a host's certificate should be renewed, and records the reply.
func (m *Manager) pollRenewalWindow(ctx context.Context, host string) {
	callCtx, done := context.WithTimeout(ctx, windowTimeout)
	defer done()
	h := m.hosts[host]
	p, _ := m.currentCertificate(h)
	w, err := m.params.Issuer.RenewalWindow(callCtx, p.Leaf)
	m.mu.Lock()
	defer m.mu.Unlock()
	if h.cert != p || ctx.Err() != nil {
		return
	}
	before := h.renewal.renewAt(p.Leaf)
	h.renewal.setRenewalWindow(time.Now(), w)
	switch due := h.renewal.renewAt(p.Leaf); {
	case err != nil:
		m.params.Log.Warn("the issuer did not say when to renew a certificate", "host", host, "err", err, "renewal", due, "next_try", h.renewal.nextPollAt)
	case !due.Equal(before):
		m.params.Log.Info("the issuer has set the time to renew a certificate", "host", host, "renewal", due, "explanation", w.Explanation)
	}
}

// loadFromDisk loads the saved account and certificates. A damaged file is skipped, so that its content is created again, but an
// unreadable file is an error.
func (m *Manager) loadFromDisk() error {
	var err error
	if m.account, err = m.store.readAccount(); isFileError(err) {
		return err
	} else if err != nil {
		m.params.Log.Warn("the account at the issuer is lost, creating a new one", "file", m.store.path(accountFile), "err", err)
	}
	for host, h := range m.hosts {
		switch p, err := m.store.readKeyPair(host); {
		case isFileError(err):
			return err
		case err != nil:
			m.params.Log.Warn("a certificate is lost, requesting a new one", "file", m.store.path(host), "err", err)
		case p != nil:
			h.setCertificate(p)
		}
	}
	m.reloadSharedStore()
	return nil
}

// reloadSharedStore loads the ACME files that other gateways have saved in the same data directory. It ignores unreadable files.
func (m *Manager) reloadSharedStore() {
	a, _ := m.store.readAccount()
	m.mu.Lock()
	m.account = cmp.Or(m.account, a)
	m.mu.Unlock()
	for host, h := range m.hosts {
		p, _ := m.store.readKeyPair(host)
		m.mu.Lock()
		if p != nil && p.shouldReplace(h.cert) {
			h.setCertificate(p)
			m.params.Log.Info("new certificate in use", "audit", "certificate", "host", host, "file", m.store.path(host), "until", p.notAfter())
		}
		if !h.backoffUnsaved {
			h.backoff = m.store.readBackoff(host, h.cert)
		}
		m.mu.Unlock()
	}
}

// setBackoff sets the delay before the next certificate order for a host, and saves the delay to disk. The caller holds mu.
func (m *Manager) setBackoff(h *hostState, b orderBackoff) {
	err := m.store.writeBackoff(h.host, h.cert, b)
	if h.backoff, h.backoffUnsaved = b, err != nil; h.backoffUnsaved {
		m.params.Log.Warn("could not save the time of the next order: the next start orders at once", "file", m.store.backoffPath(h.host), "err", err)
	}
}

// clearBackoffs ends the delay before the next order of every host, as far as the certificate authority's Retry-After allows.
func (m *Manager) clearBackoffs() {
	m.reloadSharedStore()
	m.mu.Lock()
	defer m.mu.Unlock()
	for host, h := range m.hosts {
		now := time.Now()
		if !h.backoff.Next.After(now) {
			continue
		}
		m.setBackoff(h, h.backoff.withoutDelay(now))
		if h.backoff.LastError != "" {
			m.params.Log.Info("ordering a certificate again, as soon as the issuer allows", "host", host, "next_try", h.backoff.Next)
		}
	}
}

// saveToDisk writes the account or a certificate to disk. A failure is only logged, because the value stays in memory until the next
// restart.
func (m *Manager) saveToDisk(name string, text []byte) {
	if err := m.store.write(name, text); err != nil {
		m.params.Log.Warn("could not save a certificate: the next start requests a new one", "file", m.store.path(name), "err", err)
	}
}

func isFileError(err error) bool {
	_, is := errors.AsType[*fs.PathError](err)
	return is
}
