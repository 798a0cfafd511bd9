package auth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/transport/contract"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// Timing for the download of an external issuer's keys.
const (
	fetchTimeout       = 5 * time.Second
	minFetchRetryDelay = time.Second // doubles after each further failure
	maxFetchRetryDelay = 30 * time.Second
	maxIssuerKeyAge    = 24 * time.Hour // keys expire during a longer outage, because the issuer may have withdrawn them
)

// Limits for IssuersParams.RefreshInterval. The gateway must not overload an issuer, and must stop accepting a withdrawn key soon.
const (
	MinRefreshInterval = 10 * time.Second
	MaxRefreshInterval = 12 * time.Hour
)

// FetchFunc downloads a URL. The caller owns the returned bytes, and rejects more than 64 KiB, so the function can stop reading beyond
// that. Each issuer calls it from its own goroutine. It must return when ctx ends.
type FetchFunc func(ctx context.Context, url string) ([]byte, error)

// IssuersParams configures NewIssuers.
type IssuersParams struct {
	// List has the issuers, which must be valid and distinct.
	List  []Issuer
	Fetch FetchFunc
	// Dir is the directory where the keys are saved between starts, in one file per issuer.
	Dir string
	// RefreshInterval is the time between two downloads of the keys. Jitter shortens it by up to a tenth.
	RefreshInterval time.Duration
	Log             *slog.Logger
	Now             func() time.Time
}

// Issuers holds the public keys of all external issuers.
type Issuers struct{ all []*externalIssuer }

// externalIssuer combines the settings of an issuer with its keys.
type externalIssuer struct {
	Issuer
	keys *keyCache
}

// NewIssuers validates the issuers. They have no keys until Start is called.
func NewIssuers(p IssuersParams) (*Issuers, error) {
	errs := []error{ValidateIssuersAreDistinct(p.List)}
	is := &Issuers{}
	for _, i := range p.List {
		if err := i.Validate(); err != nil {
			errs = append(errs, fmt.Errorf("issuer %q: %w", i.Name, err))
		}
		is.all = append(is.all, newExternalIssuer(i, p))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return is, nil
}

func newExternalIssuer(i Issuer, p IssuersParams) *externalIssuer {
	i.Algorithms, i.Roles = slices.Clone(i.Algorithms), slices.Clone(i.Roles)
	policy := fetchPolicy{
		fetch: func(ctx context.Context) (keySet, error) {
			raw, err := p.Fetch(ctx, i.JWKS)
			if err != nil {
				return keySet{}, err
			}
			return parseJWKS(raw, i.Algorithms)
		},
		interval: p.RefreshInterval, jitter: true, timeout: fetchTimeout, maxAge: maxIssuerKeyAge, verbose: true,
		backoff: wake.Backoff{Min: minFetchRetryDelay, Max: maxFetchRetryDelay},
		errNoKeys: status.New(status.Unavailable, "no_keys", "tokens of issuer %s cannot be checked: this gateway could not get its keys", i.Name).
			With(status.DetailRetryAfter, "5"),
	}
	file := issuerKeyFile{path: filepath.Join(p.Dir, "keys-"+i.Name+".json"), issuer: i, now: p.Now}
	return &externalIssuer{i, newKeyCache(policy, file, p.Log.With("issuer", i.Name), p.Now)}
}

// Start loads the saved keys and begins to refresh them in the background.
func (is *Issuers) Start(ctx context.Context) error {
	for _, i := range is.all {
		_ = i.keys.Start(ctx) // never fails
	}
	return nil
}

// Stop ends the refreshing and cancels running downloads.
func (is *Issuers) Stop() {
	for _, i := range is.all {
		i.keys.Stop()
	}
}

// IssuerStates returns the status of each issuer, in the order of the settings.
func (is *Issuers) IssuerStates() []gatewaystatus.IssuerState {
	states := make([]gatewaystatus.IssuerState, 0, len(is.all))
	for _, i := range is.all {
		state := gatewaystatus.IssuerState{Name: i.Name, Keys: len(i.keys.currentKeys())}
		if s := i.keys.set.Load(); s != nil {
			state.Skipped, state.Asked = s.skipped, s.fetchedAt
		}
		states = append(states, state)
	}
	return states
}

// maxSubjectLength limits the sub claim of an external issuer, as OpenID Connect does.
const maxSubjectLength = 255

// externalTokenTypes lists the accepted values of the typ header: access tokens (RFC 9068) and plain JWTs. An issuer signs other
// tokens with the same keys, such as logout tokens, and those must not authenticate a user (RFC 8725, section 3.11).
var externalTokenTypes = []string{"jwt", "at+jwt", "application/at+jwt"}

// newVerifier returns the verifier for this issuer's tokens.
func (e *externalIssuer) newVerifier(now func() time.Time) *verifier {
	audience := e.Audience
	if e.hasCustomAudienceClaim() {
		audience = ""
	}
	return &verifier{
		name: e.Name, audience: e.Audience, algorithms: e.Algorithms,
		keys: e.keys, now: now, allowMissingKeyID: true, expiredHint: "get a new one from where it came", allowedTypes: externalTokenTypes, principalFromClaims: e.principalFromClaims,
		parser: newParser(e.Issuer.Issuer, audience, e.Algorithms, now),
	}
}

// hasCustomAudienceClaim reports whether the issuer's tokens have their audience in a claim other than aud.
func (e *externalIssuer) hasCustomAudienceClaim() bool {
	return e.AudienceClaim != "" && e.AudienceClaim != defaultAudienceClaim
}

// principalFromClaims validates the claims and builds the principal. The principal gets only roles that the operator has listed for
// this issuer.
func (e *externalIssuer) principalFromClaims(c *claims, now time.Time) (contract.Principal, error) {
	if !isValidSubject(c.Subject) {
		return contract.Principal{}, invalidTokenError("the token has no valid subject: it must be 1 to %d printable ASCII characters", maxSubjectLength)
	}
	if e.hasCustomAudienceClaim() {
		if audiences, err := c.stringList(e.AudienceClaim); err != nil || !slices.Contains(audiences, e.Audience) {
			return contract.Principal{}, errWrongAudience.WithCause(audienceMismatchError(e.AudienceClaim, audiences, e.Audience))
		}
	}
	if err := c.checkPurpose(e.IDTokens); err != nil {
		return contract.Principal{}, err
	}
	if e.tokenLifetime(c, now) > e.MaxLifetime {
		return contract.Principal{}, invalidTokenError("the token's lifetime is longer than %s", e.MaxLifetime)
	}
	p := contract.Principal{Subject: e.Name + "|" + c.Subject}
	var err error
	if p.Scopes, err = c.scopes(e.ScopesClaim); err != nil {
		return contract.Principal{}, invalidTokenError("the token's claim %s is not a list of scopes", e.ScopesClaim)
	}
	if len(e.Roles) == 0 {
		return p, nil
	}
	roles, err := c.roles(e.RolesClaim)
	if err != nil {
		return contract.Principal{}, invalidTokenError("the token's claim %s is not a list of roles", e.RolesClaim)
	}
	for _, role := range e.Roles {
		if slices.Contains(roles, role) {
			p.Roles = append(p.Roles, role)
		}
	}
	return p, nil
}

// tokenLifetime returns the time from iat to exp. For a token without iat, it returns the remaining lifetime.
func (e *externalIssuer) tokenLifetime(c *claims, now time.Time) time.Duration {
	if c.IssuedAt != nil {
		return c.ExpiresAt.Sub(c.IssuedAt.Time)
	}
	return c.ExpiresAt.Sub(now) - clockLeeway
}

// isValidSubject reports whether a token's sub claim can be put into logs and headers as it is. The claim may contain |, as Auth0's
// subjects do. The gateway's form "issuer|subject" stays unambiguous, because an issuer's name has no |.
func isValidSubject(sub string) bool {
	return sub != "" && len(sub) <= maxSubjectLength && isPrintableASCII(sub) && sub == strings.TrimSpace(sub)
}

// issuerKeyFile saves the key set of an external issuer between starts, as it was downloaded.
type issuerKeyFile struct {
	path   string
	issuer Issuer
	now    func() time.Time
}

// savedIssuerKeys is the content of an issuerKeyFile. It records the issuer and the URL, because the operator may reuse a name for
// another issuer.
type savedIssuerKeys struct {
	Issuer    string          `json:"issuer"`
	JWKS      string          `json:"jwks"`
	FetchedAt time.Time       `json:"asked"`
	Set       json.RawMessage `json:"set"`
}

// read loads the saved keys, and validates them as if they had just been downloaded. The keys keep their original download time.
func (f issuerKeyFile) read() (keySet, error) {
	var saved savedIssuerKeys
	if err := readJSONFile(f.path, &saved); err != nil || saved.Set == nil {
		return keySet{}, err
	}
	switch {
	case saved.Issuer != f.issuer.Issuer || saved.JWKS != f.issuer.JWKS:
		return keySet{}, fmt.Errorf("%s: the keys belong to issuer %q at %s", f.path, saved.Issuer, saved.JWKS)
	case saved.FetchedAt.Sub(f.now()) > clockLeeway: // the age of the keys is unknown
		return keySet{}, fmt.Errorf("%s: the keys have a fetch time in the future: %s", f.path, saved.FetchedAt)
	}
	s, err := parseJWKS(saved.Set, f.issuer.Algorithms)
	if err != nil {
		return keySet{}, fmt.Errorf("%s: %w", f.path, err)
	}
	s.fetchedAt = saved.FetchedAt
	return s, nil
}

func (f issuerKeyFile) write(s keySet) error {
	return writeJSONFile(f.path, savedIssuerKeys{f.issuer.Issuer, f.issuer.JWKS, s.fetchedAt.UTC(), s.raw})
}
