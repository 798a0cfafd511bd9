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

	"holon/modules/gateway"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/wake"
)

// How outside issuers are asked.
const (
	fetchTimeout       = 5 * time.Second
	minFetchRetryDelay = time.Second      // after the first failure, then twice that, and so on
	maxFetchRetryDelay = 30 * time.Second // after many failures
	maxIssuerKeyAge    = 24 * time.Hour   // while the issuer is down: its keys may have been taken back since
)

// Bounds of IssuersParams.Every: issuers are not ours to pester, and a key they take back should not be good for long.
const (
	MinRefreshInterval = 10 * time.Second
	MaxRefreshInterval = 12 * time.Hour
)

// FetchFunc gets what is at an address, and gives it away. No more than 64 KiB are of use; it need not read on beyond that.
// It is called by one goroutine of each issuer, and ends with ctx.
type FetchFunc func(ctx context.Context, url string) ([]byte, error)

// IssuersParams are what NewIssuers needs.
type IssuersParams struct {
	// List has issuers that are valid and distinct.
	List  []Issuer
	Fetch FetchFunc
	// Dir is where keys are kept between starts, a file for each issuer.
	Dir string
	// RefreshInterval is how often keys are asked for, up to a tenth sooner.
	RefreshInterval time.Duration
	Log             *slog.Logger
	Now             func() time.Time
}

// Issuers holds the public keys of all outside issuers.
type Issuers struct{ all []*externalIssuer }

// externalIssuer is an issuer with its keys.
type externalIssuer struct {
	Issuer
	keys *keyCache
}

// NewIssuers returns issuers without keys until Start. It refuses those that are not valid.
func NewIssuers(p IssuersParams) (*Issuers, error) {
	errs := []error{ValidateDistinct(p.List)}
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

// Start reads the keys of the last run and begins to ask for new ones in the background.
func (is *Issuers) Start(ctx context.Context) error {
	for _, i := range is.all {
		i.keys.start(ctx)
	}
	return nil
}

// Stop ends the asking, in the middle of a question too.
func (is *Issuers) Stop() {
	for _, i := range is.all {
		i.keys.stop()
	}
}

// States returns a state for each issuer, as they were listed.
func (is *Issuers) States() []gateway.IssuerState {
	states := make([]gateway.IssuerState, 0, len(is.all))
	for _, i := range is.all {
		state := gateway.IssuerState{Name: i.Name, Keys: len(i.keys.currentKeys())}
		if s := i.keys.set.Load(); s != nil {
			state.Skipped, state.Asked = s.skipped, s.fetchedAt
		}
		states = append(states, state)
	}
	return states
}

// maxSubjectLength bounds a subject of an outside issuer, as OpenID Connect does.
const maxSubjectLength = 255

// externalTokenTypes are those of access tokens (RFC 9068) and of tokens that say no more than that they are JWTs. The same
// keys sign other things, such as the news that somebody has signed out, and those sign nobody in (RFC 8725, 3.11).
var externalTokenTypes = []string{"jwt", "at+jwt", "application/at+jwt"}

// newVerifier is the issuer as the gatekeeper sees it.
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

// hasCustomAudienceClaim reports whether the issuer's tokens name their audience in another claim than aud.
func (e *externalIssuer) hasCustomAudienceClaim() bool {
	return e.AudienceClaim != "" && e.AudienceClaim != defaultAudienceClaim
}

// principalFromClaims takes over no more than what the operator has said.
func (e *externalIssuer) principalFromClaims(c *claims, now time.Time) (contract.Principal, error) {
	if !isValidSubject(c.Subject) {
		return contract.Principal{}, invalidToken("the token has no valid subject: it must be 1 to %d printable ASCII characters", maxSubjectLength)
	}
	if e.hasCustomAudienceClaim() {
		if audiences, err := c.stringList(e.AudienceClaim); err != nil || !slices.Contains(audiences, e.Audience) {
			return contract.Principal{}, errWrongAudience.WithCause(audienceMismatch(e.AudienceClaim, audiences, e.Audience))
		}
	}
	if e.tokenLifetime(c, now) > e.MaxLifetime {
		return contract.Principal{}, invalidToken("the token's lifetime is longer than %s", e.MaxLifetime)
	}
	p := contract.Principal{Subject: e.Name + "|" + c.Subject}
	var err error
	if p.Scopes, err = c.scopes(e.ScopesClaim); err != nil {
		return contract.Principal{}, invalidToken("the token's claim %s is not a list of scopes", e.ScopesClaim)
	}
	if len(e.Roles) == 0 {
		return p, nil
	}
	roles, err := c.roles(e.RolesClaim)
	if err != nil {
		return contract.Principal{}, invalidToken("the token's claim %s is not a list of roles", e.RolesClaim)
	}
	for _, role := range e.Roles {
		if slices.Contains(roles, role) {
			p.Roles = append(p.Roles, role)
		}
	}
	return p, nil
}

// tokenLifetime is how long the token was made for, or, where it does not say when that was, how long it is good from now on.
func (e *externalIssuer) tokenLifetime(c *claims, now time.Time) time.Duration {
	if c.IssuedAt != nil {
		return c.ExpiresAt.Sub(c.IssuedAt.Time)
	}
	return c.ExpiresAt.Sub(now) - clockLeeway
}

// isValidSubject reports whether a text can be a subject everywhere: in logs and in headers. It may contain | (Auth0's do): what
// stands before the first one is the issuer's name, which has none.
func isValidSubject(sub string) bool {
	return sub != "" && len(sub) <= maxSubjectLength && isPrintableASCII(sub) && sub == strings.TrimSpace(sub)
}

// issuerKeyFile is where an outside issuer's keys are kept between starts, as they came.
type issuerKeyFile struct {
	path   string
	issuer Issuer
	now    func() time.Time
}

// savedIssuerKeys is the file's content. It says whose keys they are, because a name may be given to another issuer.
type savedIssuerKeys struct {
	Issuer    string          `json:"issuer"`
	JWKS      string          `json:"jwks"`
	FetchedAt time.Time       `json:"asked"`
	Set       json.RawMessage `json:"set"`
}

// read takes the file's keys as if they had just come, except for their age.
func (f issuerKeyFile) read() (keySet, error) {
	var saved savedIssuerKeys
	if err := readJSONFile(f.path, &saved); err != nil || saved.Set == nil {
		return keySet{}, err
	}
	switch {
	case saved.Issuer != f.issuer.Issuer || saved.JWKS != f.issuer.JWKS:
		return keySet{}, fmt.Errorf("%s: the keys belong to issuer %q at %s", f.path, saved.Issuer, saved.JWKS)
	case saved.FetchedAt.Sub(f.now()) > clockLeeway: // nobody can say how old they are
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
