package auth_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/auth"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// apiKey returns the same API key for each number.
func apiKey(n int) string {
	return fmt.Sprintf("holon_%016d_%040d", n, n)
}

// keyID returns the ID of apiKey(n).
func keyID(n int) string { return fmt.Sprintf("%016d", n) }

// fakeKeyChecker is a fake user module. After a delay, it replies with the state that a key had when the call arrived.
type fakeKeyChecker struct {
	mu      sync.Mutex
	good    map[string]user.CheckAPIKeyReply // by digest
	delay   time.Duration
	failing error
	// The counters are for all calls and by key. peak and peakPerKey are the highest numbers of concurrent calls.
	calls, running, peak, peakPerKey int
	callsByKey, runningByKey         map[string]int
}

func newKeyChecker(numbers ...int) *fakeKeyChecker {
	d := &fakeKeyChecker{good: map[string]user.CheckAPIKeyReply{}, callsByKey: map[string]int{}, runningByKey: map[string]int{}}
	for _, n := range numbers {
		d.issue(n, time.Time{})
	}
	return d
}

func tokenDigest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return string(sum[:])
}

// issue makes a key valid until it expires.
func (d *fakeKeyChecker) issue(n int, expires time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.good[tokenDigest(apiKey(n))] = user.CheckAPIKeyReply{Subject: fmt.Sprint("user", n), Scopes: []string{"module:order"}, Key: keyID(n), ExpiresAt: expires}
}

func (d *fakeKeyChecker) revoke(n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.good, tokenDigest(apiKey(n)))
}

// respondWith sets the delay of all calls, and their error, which may be nil.
func (d *fakeKeyChecker) respondWith(takes time.Duration, failing error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.delay, d.failing = takes, failing
}

func (d *fakeKeyChecker) callCount() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.calls
}

// callsFor returns the number of calls for one key.
func (d *fakeKeyChecker) callsFor(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.callsByKey[keyID(n)]
}

// peakCalls returns the highest number of concurrent calls, in total and for a single key.
func (d *fakeKeyChecker) peakCalls() (all, ofOne int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.peak, d.peakPerKey
}

func (d *fakeKeyChecker) CheckAPIKey(ctx context.Context, r user.CheckAPIKeyRequest) (user.CheckAPIKeyReply, error) {
	d.mu.Lock()
	k, ok := d.good[string(r.Digest)]
	takes, failing := d.delay, d.failing
	d.calls++
	d.running++
	d.callsByKey[r.ID]++
	d.runningByKey[r.ID]++
	d.peak, d.peakPerKey = max(d.peak, d.running), max(d.peakPerKey, d.runningByKey[r.ID])
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		d.running--
		d.runningByKey[r.ID]--
		d.mu.Unlock()
	}()
	if takes > 0 {
		select {
		case <-time.After(takes):
		case <-ctx.Done():
			return user.CheckAPIKeyReply{}, ctx.Err()
		}
	}
	switch {
	case failing != nil:
		return user.CheckAPIKeyReply{}, failing
	case !ok || k.Key != r.ID:
		return user.CheckAPIKeyReply{}, status.New(status.Unauthenticated, "invalid_api_key", "the API key is not valid")
	}
	return k, nil
}

// newAPIKeys returns an APIKeys with the given limit of concurrent checks, which runs until the test ends.
func newAPIKeys(t testing.TB, users auth.APIKeyChecker, questions int) *auth.APIKeys {
	t.Helper()
	return startForTest(t, auth.NewAPIKeys(auth.APIKeysParams{Users: users, CacheSize: 100, MaxChecks: questions, Log: discard, Now: time.Now}))
}

// authenticateKey authenticates apiKey(n), and returns how long that took.
func authenticateKey(ctx context.Context, p *auth.APIKeys, n int) (time.Duration, error) {
	began := time.Now()
	who, err := p.Authenticate(ctx, apiKey(n))
	if want := keyPrincipal(n); err == nil && who.Subject != want.Subject {
		err = fmt.Errorf("%v taken for %v", want, who)
	}
	return time.Since(began), err
}

func keyPrincipal(n int) contract.Principal {
	return contract.Principal{Subject: fmt.Sprint("user", n), Scopes: []string{"module:order"}, Key: keyID(n)}
}

func TestKeysOfTheTests(t *testing.T) {
	t.Parallel()
	id, sum, ok := user.ParseAPIKey(apiKey(7))
	require.True(t, ok)
	require.Equal(t, keyID(7), id)
	require.Equal(t, tokenDigest(apiKey(7)), string(sum))
	require.True(t, strings.HasPrefix(apiKey(7), user.APIKeyPrefix))
}
