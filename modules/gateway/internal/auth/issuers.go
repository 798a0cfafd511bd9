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
	fetchTimeout = 5 * time.Second
	fetchSoonest = time.Second      // after the first failure, then twice that, and so on
	fetchLatest  = 30 * time.Second // after many failures
	keepKeys     = 24 * time.Hour   // while the issuer is down: its keys may have been taken back since
)

// Bounds of IssuersParams.Every: issuers are not ours to pester, and a key they take back should not be good for long.
const (
	MinRefresh = 10 * time.Second
	MaxRefresh = 12 * time.Hour
)

// Fetch gets what is at an address, and gives it away. No more than 64 KiB are of use; it need not read on beyond that.
// It is called by one goroutine of each issuer, and ends with ctx.
type Fetch func(ctx context.Context, url string) ([]byte, error)

// IssuersParams are what NewIssuers needs.
type IssuersParams struct {
	// List has issuers that are valid and distinct.
	List  []Issuer
	Fetch Fetch
	// Dir is where keys are kept between starts, a file for each issuer.
	Dir string
	// Every is how often keys are asked for, up to a tenth sooner.
	Every time.Duration
	Log   *slog.Logger
	Now   func() time.Time
}

// Issuers holds the public keys of all outside issuers.
type Issuers struct{ all []*outside }

// outside is an issuer with its keys.
type outside struct {
	Issuer
	ring *ring
}

// NewIssuers returns issuers without keys until Start. It refuses those that are not valid.
func NewIssuers(p IssuersParams) (*Issuers, error) {
	errs := []error{Distinct(p.List)}
	is := &Issuers{}
	for _, i := range p.List {
		if err := i.Validate(); err != nil {
			errs = append(errs, fmt.Errorf("issuer %q: %w", i.Name, err))
		}
		is.all = append(is.all, newOutside(i, p))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return is, nil
}

func newOutside(i Issuer, p IssuersParams) *outside {
	i.Algorithms, i.Roles = slices.Clone(i.Algorithms), slices.Clone(i.Roles)
	h := habits{
		ask: func(ctx context.Context) (keyset, error) {
			raw, err := p.Fetch(ctx, i.JWKS)
			if err != nil {
				return keyset{}, err
			}
			return parseJWKS(raw, i.Algorithms)
		},
		every: p.Every, jitter: true, timeout: fetchTimeout, keep: keepKeys, loud: true,
		again: wake.Backoff{Min: fetchSoonest, Max: fetchLatest},
		empty: status.New(status.Unavailable, "no_keys", "tokens of issuer %s cannot be checked: this gateway could not get its keys", i.Name).
			With(status.DetailRetryAfter, "5"),
	}
	file := issuerFile{path: filepath.Join(p.Dir, "keys-"+i.Name+".json"), issuer: i, now: p.Now}
	return &outside{i, newRing(h, file, p.Log.With("issuer", i.Name), p.Now)}
}

// Start reads the keys of the last run and begins to ask for new ones in the background.
func (is *Issuers) Start(ctx context.Context) error {
	for _, i := range is.all {
		i.ring.start(ctx)
	}
	return nil
}

// Stop ends the asking, in the middle of a question too.
func (is *Issuers) Stop() {
	for _, i := range is.all {
		i.ring.stop()
	}
}

// States returns a state for each issuer, as they were listed.
func (is *Issuers) States() []gateway.IssuerState {
	states := make([]gateway.IssuerState, 0, len(is.all))
	for _, i := range is.all {
		state := gateway.IssuerState{Name: i.Name, Keys: len(i.ring.held())}
		if s := i.ring.set.Load(); s != nil {
			state.Skipped, state.Asked = s.skipped, s.asked
		}
		states = append(states, state)
	}
	return states
}

// maxSubject bounds a subject of an outside issuer, as OpenID Connect does.
const maxSubject = 255

// outsideTypes are those of access tokens (RFC 9068) and of tokens that say no more than that they are JWTs. The same
// keys sign other things, such as the news that somebody has signed out, and those sign nobody in (RFC 8725, 3.11).
var outsideTypes = []string{"jwt", "at+jwt", "application/at+jwt"}

// authority is the issuer as the gatekeeper sees it.
func (o *outside) authority(now func() time.Time) *authority {
	audience := o.Audience
	if o.elsewhere() {
		audience = ""
	}
	return &authority{
		name: o.Name, audience: o.Audience, algorithms: o.Algorithms,
		ring: o.ring, now: now, unnamed: true, renew: "get a new one from where it came", types: outsideTypes, takeOver: o.takeOver,
		parser: newParser(o.Issuer.Issuer, audience, o.Algorithms, now),
	}
}

// elsewhere reports whether the issuer's tokens name their audience in another claim than aud.
func (o *outside) elsewhere() bool { return o.AudienceClaim != "" && o.AudienceClaim != audienceClaim }

// takeOver takes over no more than what the operator has said.
func (o *outside) takeOver(c *claims, now time.Time) (contract.Principal, error) {
	if !isSubject(c.Subject) {
		return contract.Principal{}, invalid("the token has no subject that can be taken over: 1 to %d printable ASCII characters, no |", maxSubject)
	}
	if o.elsewhere() {
		if audiences, err := c.list(o.AudienceClaim); err != nil || !slices.Contains(audiences, o.Audience) {
			return contract.Principal{}, errElsewhere.WithCause(otherAudience(o.AudienceClaim, audiences, o.Audience))
		}
	}
	if o.lifetime(c, now) > o.MaxLifetime {
		return contract.Principal{}, invalid("the token's lifetime is longer than %s", o.MaxLifetime)
	}
	p := contract.Principal{Subject: o.Name + "|" + c.Subject}
	var err error
	if p.Scopes, err = c.scopes(o.ScopesClaim); err != nil {
		return contract.Principal{}, invalid("the token's claim %s is no list of scopes", o.ScopesClaim)
	}
	if len(o.Roles) == 0 {
		return p, nil
	}
	roles, err := c.roles(o.RolesClaim)
	if err != nil {
		return contract.Principal{}, invalid("the token's claim %s is no list of roles", o.RolesClaim)
	}
	for _, role := range o.Roles {
		if slices.Contains(roles, role) {
			p.Roles = append(p.Roles, role)
		}
	}
	return p, nil
}

// lifetime is how long the token was made for, or, where it does not say when that was, how long it is good from now on.
func (o *outside) lifetime(c *claims, now time.Time) time.Duration {
	if c.IssuedAt != nil {
		return c.ExpiresAt.Sub(c.IssuedAt.Time)
	}
	return c.ExpiresAt.Sub(now) - leeway
}

// isSubject reports whether a text can be a subject everywhere: in logs and in headers. It may contain | (Auth0's do): what
// stands before the first one is the issuer's name, which has none.
func isSubject(sub string) bool {
	return sub != "" && len(sub) <= maxSubject && printable(sub) && sub == strings.TrimSpace(sub)
}

// issuerFile is where an outside issuer's keys are kept between starts, as they came.
type issuerFile struct {
	path   string
	issuer Issuer
	now    func() time.Time
}

// keptKeys is the file's content. It says whose keys they are, because a name may be given to another issuer.
type keptKeys struct {
	Issuer string          `json:"issuer"`
	JWKS   string          `json:"jwks"`
	Asked  time.Time       `json:"asked"`
	Set    json.RawMessage `json:"set"`
}

// read takes the file's keys as if they had just come, except for their age.
func (f issuerFile) read() (keyset, error) {
	var kept keptKeys
	if err := load(f.path, &kept); err != nil || kept.Set == nil {
		return keyset{}, err
	}
	switch {
	case kept.Issuer != f.issuer.Issuer || kept.JWKS != f.issuer.JWKS:
		return keyset{}, fmt.Errorf("%s: these are keys of issuer %q at %s", f.path, kept.Issuer, kept.JWKS)
	case kept.Asked.Sub(f.now()) > leeway: // nobody can say how old they are
		return keyset{}, fmt.Errorf("%s: these keys are of the future: %s", f.path, kept.Asked)
	}
	s, err := parseJWKS(kept.Set, f.issuer.Algorithms)
	if err != nil {
		return keyset{}, fmt.Errorf("%s: %w", f.path, err)
	}
	s.asked = kept.Asked
	return s, nil
}

func (f issuerFile) write(s keyset) error {
	return save(f.path, keptKeys{f.issuer.Issuer, f.issuer.JWKS, s.asked.UTC(), s.raw})
}
