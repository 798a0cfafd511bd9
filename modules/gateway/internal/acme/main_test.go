package acme_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/gateway"
	"holon/modules/gateway/internal/acme"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	host         = "shop.example.com"
	directory    = "https://issuer.example/directory"
	certLifetime = 3 * 24 * time.Hour
)

// order is an order that the fake issuer has received.
type order struct {
	host    string
	account crypto.PublicKey
	at      time.Time
}

// issuer is a fake acme.Issuer that can validate the challenge at one of the gateways.
type issuer struct {
	key *ecdsa.PrivateKey
	// orderDuration is how long an order takes.
	// validatesAt returns the gateway at which the issuer validates the challenge. Nil skips the validation.
	orderDuration time.Duration
	validatesAt   func() *acme.Manager

	mu     sync.Mutex
	orders []order
	fault  error
	// A new certificate has been valid for age, and stays valid for lifetime.
	age, lifetime time.Duration
	// window handles requests for a renewal window, whose times are recorded in polls. Nil means that the issuer has no windows.
	window func(*x509.Certificate) (acme.RenewalWindow, error)
	polls  []time.Time
}

func newIssuer(t *testing.T) *issuer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	return &issuer{key: key, lifetime: certLifetime}
}

func (i *issuer) Order(ctx context.Context, account crypto.Signer, host string, presentChallenge func(tls.Certificate) error) (none tls.Certificate, err error) {
	i.mu.Lock()
	i.orders = append(i.orders, order{host, account.Public(), time.Now()})
	fault := i.fault
	i.mu.Unlock()
	if fault != nil {
		return none, fault
	}
	if err := i.waitHalfOrder(ctx); err != nil {
		return none, err
	}
	proof, err := i.sign(host, big.NewInt(42))
	if err != nil {
		return none, err
	}
	if err := presentChallenge(proof); err != nil {
		return none, err
	}
	if err := i.waitHalfOrder(ctx); err != nil {
		return none, err
	}
	if i.validatesAt != nil {
		shown, err := handshake(i.validatesAt(), &tls.Config{ServerName: host, NextProtos: []string{"acme-tls/1"}})
		if err != nil {
			return none, err
		}
		if shown.SerialNumber.Int64() != 42 {
			return none, errors.New("this is no proof")
		}
	}
	return i.sign(host, big.NewInt(time.Now().UnixNano()))
}

func (i *issuer) RenewalWindow(_ context.Context, leaf *x509.Certificate) (acme.RenewalWindow, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.polls = append(i.polls, time.Now())
	if i.window == nil {
		return acme.RenewalWindow{}, nil
	}
	return i.window(leaf)
}

// locked runs a function that changes or reads the issuer while gateways use it.
func (i *issuer) locked(do func()) {
	i.mu.Lock()
	defer i.mu.Unlock()
	do()
}

// waitHalfOrder takes half the time of an order.
func (i *issuer) waitHalfOrder(ctx context.Context) error {
	select {
	case <-time.After(i.orderDuration / 2):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (i *issuer) sign(host string, serial *big.Int) (none tls.Certificate, err error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	template := &x509.Certificate{SerialNumber: serial, DNSNames: []string{host}, NotBefore: time.Now().Add(-i.age), NotAfter: time.Now().Add(i.lifetime)}
	raw, err := x509.CreateCertificate(rand.Reader, template, template, &i.key.PublicKey, i.key)
	return tls.Certificate{Certificate: [][]byte{raw}, PrivateKey: i.key}, err
}

// failWith makes later orders fail with err, or succeed if err is nil.
func (i *issuer) failWith(err error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.fault = err
}

func (i *issuer) receivedOrders() []order {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.Clone(i.orders)
}

// handshake connects to a gateway and returns the certificate that it presents.
func handshake(k *acme.Manager, c *tls.Config) (*x509.Certificate, error) {
	here, there := net.Pipe()
	defer here.Close()
	go func() {
		defer there.Close()
		_ = tls.Server(there, k.TLSConfig()).Handshake()
	}()
	c.InsecureSkipVerify = true
	client := tls.Client(here, c)
	if err := client.Handshake(); err != nil {
		return nil, err
	}
	return client.ConnectionState().PeerCertificates[0], nil
}

func handshakeFor(k *acme.Manager, host string) (*x509.Certificate, error) {
	return handshake(k, &tls.Config{ServerName: host})
}

// gatewayGroup is a set of gateways that serve the same host.
type gatewayGroup struct {
	t      *testing.T
	issuer *issuer

	mu    sync.Mutex
	alive map[string]*acme.Manager
	// unreachable marks the gateways that are alive but do not respond.
	unreachable map[string]bool
}

func newGatewayGroup(t *testing.T) *gatewayGroup {
	t.Helper()
	t.TempDir() // folders are removed after the gateways have stopped
	s := &gatewayGroup{t: t, issuer: newIssuer(t), alive: make(map[string]*acme.Manager), unreachable: make(map[string]bool)}
	t.Cleanup(func() {
		for name := range s.alive {
			s.stop(name)
		}
	})
	return s
}

// start starts a gateway in dir, which may hold the files of an earlier run.
func (s *gatewayGroup) start(name, dir string, change func(*acme.Params)) *acme.Manager {
	s.t.Helper()
	p := acme.Params{
		Hosts: []string{host}, Directory: directory, Issuer: s.issuer, DataDir: dir, HandshakeWait: 4 * time.Second, Self: name,
		Peers: func() (names []string, serving bool) {
			s.mu.Lock()
			defer s.mu.Unlock()
			for other := range s.alive {
				if other != name {
					names = append(names, other)
				}
			}
			slices.Sort(names)
			return names, true
		},
		CallPeer: func(ctx context.Context, node string, r gateway.CertificatesRequest) (gateway.CertificatesReply, error) {
			s.mu.Lock()
			k, deaf := s.alive[node], s.unreachable[node]
			s.mu.Unlock()
			if k == nil || deaf {
				return gateway.CertificatesReply{}, status.New(status.Unavailable, "node_unreachable", "nobody answers")
			}
			return k.HandlePeerRequest(ctx, r)
		},
		PublicAddr: func() string { return "10.0.0.1:443" }, Log: slog.New(slog.DiscardHandler),
	}
	if change != nil {
		change(&p)
	}
	k := acme.New(p)
	require.NoError(s.t, k.Start(s.t.Context()))
	s.mu.Lock()
	s.alive[name] = k
	s.mu.Unlock()
	return k
}

func (s *gatewayGroup) stop(name string) {
	s.mu.Lock()
	k := s.alive[name]
	delete(s.alive, name)
	s.mu.Unlock()
	k.Stop()
}

// advanceTime lets time go by.
func advanceTime(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// fileFor writes a certificate for a host.
func (s *gatewayGroup) fileFor(host string) *httpapi.Certificate {
	s.t.Helper()
	c, err := s.issuer.sign(host, big.NewInt(1))
	require.NoError(s.t, err)
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	require.NoError(s.t, err)
	path := filepath.Join(s.t.TempDir(), "tls.pem")
	text := append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]})...)
	require.NoError(s.t, os.WriteFile(path, text, 0o600))
	file, err := httpapi.LoadCertificate(path, path, slog.New(slog.DiscardHandler))
	require.NoError(s.t, err)
	return file
}
