package acme

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/acme"
)

// LetsEncrypt is the directory URL of Let's Encrypt, a free and widely trusted issuer.
const LetsEncrypt = acme.LetsEncryptURL

const userAgent = "holon"

// Issuer is a certificate authority from which the gateway orders its TLS certificates.
type Issuer interface {
	// Order obtains a certificate for a host. Before the certificate authority validates the host, Order calls presentChallenge with
	// the temporary certificate that proves control of the host.
	Order(ctx context.Context, account crypto.Signer, host string, presentChallenge func(tls.Certificate) error) (tls.Certificate, error)
	// RenewalWindow returns the period in which the certificate authority recommends renewing a certificate. After an error, all
	// fields of the result except RetryAfter are zero.
	RenewalWindow(ctx context.Context, leaf *x509.Certificate) (RenewalWindow, error)
}

// ExternalAccountBinding links a new ACME account to the operator's existing account at the issuer (RFC 8555, section 7.3.4).
type ExternalAccountBinding = acme.ExternalAccountBinding

// Client is the client for an ACME server, such as Let's Encrypt. It uses the tls-alpn-01 challenge, which needs no port besides
// the public HTTPS port.
type Client struct {
	address, email string
	binding        *ExternalAccountBinding
	http           *http.Client

	mu sync.Mutex
	// client is the ACME client for the most recently registered account. mu guards it.
	client *acme.Client
}

// NewClient returns the Issuer for an ACME directory at an https URL. The operator must have accepted its terms of service. binding
// may be nil, and roots is used as in tls.Config.RootCAs.
func NewClient(address, email string, binding *ExternalAccountBinding, roots *x509.CertPool) *Client {
	dialer := net.Dialer{Timeout: 10 * time.Second}
	return &Client{address: address, email: email, binding: binding, http: &http.Client{
		Transport: &http.Transport{DialContext: dialer.DialContext, TLSHandshakeTimeout: 10 * time.Second, DisableKeepAlives: true,
			TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, Proxy: http.ProxyFromEnvironment},
		Timeout: 30 * time.Second,
	}}
}

// requestRetryDelay returns how long to wait before retrying a failed request to the certificate authority, or 0 to give up. It gives
// up if the authority is rate-limiting or demands a long wait. The whole certificate order is then retried later.
func requestRetryDelay(attempt int, _ *http.Request, response *http.Response) time.Duration {
	wait := retryAfter(response.Header)
	if attempt > 4 || response.StatusCode == http.StatusTooManyRequests || wait > 10*time.Second {
		return 0
	}
	return max(250*time.Millisecond<<attempt, wait)
}

// retryAfterFromError returns the Retry-After of the response that caused err, or 0.
func retryAfterFromError(err error) time.Duration {
	if e, ok := errors.AsType[*acme.Error](err); ok {
		return retryAfter(e.Header)
	}
	return 0
}

// retryAfter parses the Retry-After header. It returns 0 if the header is missing or invalid.
func retryAfter(h http.Header) time.Duration {
	text := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(text); err == nil {
		return max(time.Until(at), 0)
	}
	return 0
}

// reachabilityHint returns advice for the operator on how the certificate authority must be able to connect to the gateway's public
// port.
func reachabilityHint(port string) string {
	return fmt.Sprintf("the issuer connects to port 443 of each host: that must lead to %s, with nothing in between that ends TLS", port)
}

// failureHint returns advice for the operator about a failed order, or "" if there is none.
func failureHint(err error, port string) string {
	if _, ok := errors.AsType[*acme.AuthorizationError](err); ok {
		return reachabilityHint(port)
	}
	if _, ok := errors.AsType[*url.Error](err); ok {
		return "this node must reach the issuer: HTTPS_PROXY names a proxy on the way, and the setting ca_file the authority of a private issuer"
	}
	return ""
}

// registeredClient returns a client for an account, and registers the account if necessary.
func (d *Client) registeredClient(ctx context.Context, account crypto.Signer) (*acme.Client, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.client != nil && d.client.Key == account {
		return d.client, nil
	}
	c := &acme.Client{Key: account, DirectoryURL: d.address, HTTPClient: d.http, RetryBackoff: requestRetryDelay, UserAgent: userAgent}
	if err := d.register(ctx, c); err != nil {
		return nil, fmt.Errorf("register with the issuer %s: %w", d.address, err)
	}
	d.client = c
	return c, nil
}

func (d *Client) register(ctx context.Context, c *acme.Client) error {
	issuer, err := c.Discover(ctx)
	if err != nil {
		return err
	}
	var contact []string
	if d.email != "" {
		contact = []string{"mailto:" + d.email}
	}
	if d.binding != nil || issuer.ExternalAccountRequired {
		// Look for an existing ACME account before registering. Registration may need the operator's external account binding, and
		// some certificate authorities accept each binding only once.
		switch existing, err := c.GetReg(ctx, ""); {
		case err == nil:
			c.KID = acme.KeyID(existing.URI)
			return updateContact(ctx, c, contact)
		case !errors.Is(err, acme.ErrNoAccount):
			return err
		}
	}
	_, err = c.Register(ctx, &acme.Account{Contact: contact, ExternalAccountBinding: d.binding}, acme.AcceptTOS)
	if errors.Is(err, acme.ErrAccountAlreadyExists) {
		return updateContact(ctx, c, contact)
	}
	refusal, refused := errors.AsType[*acme.Error](err)
	switch {
	case !refused || refusal.StatusCode >= http.StatusTooManyRequests:
		return err
	case d.binding != nil:
		return fmt.Errorf("%w; check that gateway.acme.eab_key_id and gateway.acme.eab_hmac_key are from this issuer, and still valid", err)
	case issuer.ExternalAccountRequired || strings.HasSuffix(refusal.ProblemType, ":externalAccountRequired"):
		return fmt.Errorf("%w; the issuer requires external account binding: get a key from it, and set gateway.acme.eab_key_id and "+
			"gateway.acme.eab_hmac_key or eab_hmac_key_file", err)
	default:
		return err
	}
}

// updateContact sends the email address for an existing account, because the operator may have changed it.
func updateContact(ctx context.Context, c *acme.Client, contact []string) (err error) {
	if contact != nil {
		_, err = c.UpdateReg(ctx, &acme.Account{Contact: contact})
	}
	return err
}

// discardCachedClient drops the cached ACME client. The next certificate order then registers the account again, in case the certificate
// authority has lost the account.
func (d *Client) discardCachedClient(c *acme.Client) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.client == c {
		d.client = nil
	}
}

// Order obtains a certificate for host from the ACME server. It passes the tls-alpn-01 challenge certificate to presentChallenge
// before the server validates the host.
func (d *Client) Order(ctx context.Context, account crypto.Signer, host string, presentChallenge func(tls.Certificate) error) (none tls.Certificate, err error) {
	c, err := d.registeredClient(ctx, account)
	if err != nil {
		return none, err
	}
	defer func() {
		if err != nil {
			d.discardCachedClient(c)
		}
	}()
	o, err := c.AuthorizeOrder(ctx, acme.DomainIDs(host))
	if err != nil {
		return none, fmt.Errorf("order the certificate: %w", err)
	}
	for _, authzURL := range o.AuthzURLs {
		if err := completeChallenge(ctx, c, authzURL, host, presentChallenge); err != nil {
			return none, fmt.Errorf("complete the tls-alpn-01 challenge: %w", err)
		}
	}
	if o, err = c.WaitOrder(ctx, o.URI); err != nil {
		return none, fmt.Errorf("wait for the order: %w", err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return none, err
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{host}}, key)
	if err != nil {
		return none, err
	}
	chain, _, err := c.CreateCertFromOrder(ctx, o, request, true)
	if err != nil {
		return none, fmt.Errorf("fetch the certificate: %w", err)
	}
	return tls.Certificate{Certificate: chain, PrivateKey: key}, nil
}

// completeChallenge proves to the certificate authority that the gateway controls host, with the tls-alpn-01 challenge. It skips the
// challenge if the authority still accepts an earlier validation.
func completeChallenge(ctx context.Context, c *acme.Client, address, host string, presentChallenge func(tls.Certificate) error) error {
	authz, err := c.GetAuthorization(ctx, address)
	if err != nil || authz.Status == acme.StatusValid {
		return err
	}
	for _, challenge := range authz.Challenges {
		if challenge.Type != "tls-alpn-01" {
			continue
		}
		proof, err := c.TLSALPN01ChallengeCert(challenge.Token, host)
		if err == nil {
			err = presentChallenge(proof)
		}
		if err == nil {
			_, err = c.Accept(ctx, challenge)
		}
		if err == nil {
			_, err = c.WaitAuthorization(ctx, authz.URI)
		}
		return err
	}
	return errors.New("the issuer does not support tls-alpn-01")
}
