package auth_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/auth"
	"holon/modules/modulestest"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

func TestConcurrentUsesShareOneCheck(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newKeyChecker(1)
		d.respondWith(time.Second, nil)
		p := newAPIKeys(t, d, 8)
		var all sync.WaitGroup
		for range 1000 {
			all.Go(func() {
				if _, err := authenticateKey(t.Context(), p, 1); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		require.Equal(t, 1, d.callCount())
	})
}

// The number of concurrent checks is limited, and a request waits for a slot until its own deadline.
func TestConcurrentChecksAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		numbers := make([]int, 90)
		for i := range numbers {
			numbers[i] = i
		}
		d := newKeyChecker(numbers...)
		d.respondWith(time.Second, nil)
		p := newAPIKeys(t, d, 8) // 6 of the slots are open to new keys
		ctx, cancel := context.WithTimeout(t.Context(), 10500*time.Millisecond)
		defer cancel()
		var served, turnedAway atomic.Int32
		var all sync.WaitGroup
		for _, n := range numbers {
			all.Go(func() {
				switch took, err := authenticateKey(ctx, p, n); {
				case err == nil:
					served.Add(1)
				case status.CodeOf(err) != status.Unavailable || took != 10500*time.Millisecond:
					t.Errorf("after %s: %v", took, err)
				default:
					turnedAway.Add(1)
				}
			})
		}
		all.Wait()
		require.EqualValues(t, 60, served.Load())
		require.EqualValues(t, 30, turnedAway.Load())
		most, _ := d.peakCalls()
		require.Equal(t, 6, most)
		advanceTime(time.Second)
		_, _, pending := p.Sizes()
		require.Zero(t, pending)
	})
}

// A flood of invented keys uses bounded memory, and neither evicts nor delays valid keys.
func TestFloodOfMadeUpKeys(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newKeyChecker(1, 2, 3)
		d.respondWith(20*time.Millisecond, nil)
		p := newAPIKeys(t, d, 8)
		for _, n := range []int{1, 2, 3} {
			_, err := authenticateKey(t.Context(), p, n)
			require.NoError(t, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var all sync.WaitGroup
		made := 1000
		for range 1000 { // 1,000 keys per second for 10 s, of which 300 per second are checked
			for range 10 {
				made++
				n := made
				all.Go(func() {
					once, stop := context.WithTimeout(ctx, 100*time.Millisecond)
					defer stop()
					if _, err := authenticateKey(once, p, n); err == nil {
						t.Error("a made-up key is good")
					}
				})
			}
			for _, n := range []int{1, 2, 3} {
				took, err := authenticateKey(t.Context(), p, n)
				require.NoError(t, err)
				require.Zero(t, took)
			}
			good, refused, pending := p.Sizes()
			require.LessOrEqual(t, good, 6)
			require.LessOrEqual(t, refused, 2*4096)
			require.LessOrEqual(t, pending, 150)
			advanceTime(10 * time.Millisecond)
		}
		all.Wait()
		most, _ := d.peakCalls()
		require.LessOrEqual(t, most, 8)
		require.InDelta(t, 10/2.5, d.callsFor(1), 2)
	})
}

func TestRefusedKeysAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newAPIKeys(t, newKeyChecker(1), 8)
		_, err := authenticateKey(t.Context(), p, 1)
		require.NoError(t, err)
		for i := range 20_000 {
			_, err := authenticateKey(t.Context(), p, 1000+i)
			require.Error(t, err)
		}
		good, refused, pending := p.Sizes()
		require.Equal(t, 1, good)
		require.LessOrEqual(t, refused, 2*4096)
		require.Zero(t, pending)
	})
}

// The cache of valid keys is bounded too, and keeps the keys that are in use.
func TestGoodKeysAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newKeyChecker(1)
		p := newAPIKeys(t, d, 8)
		for i := range 2000 {
			d.issue(1000+i, time.Time{})
			for _, n := range []int{1, 1000 + i} {
				_, err := authenticateKey(t.Context(), p, n)
				require.NoError(t, err)
			}
		}
		good, _, _ := p.Sizes()
		require.LessOrEqual(t, good, 200)
		require.Equal(t, 1, d.callsFor(1))
	})
}

// Renewing a key does not evict another one.
func TestRenewalEvictsNoOtherKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newKeyChecker(1, 2)
		p := startForTest(t, auth.NewAPIKeys(auth.APIKeysParams{Users: d, CacheSize: 1, MaxChecks: 4, Log: discard, Now: time.Now}))
		for i, after := range []time.Duration{0, time.Second, 1500 * time.Millisecond, 0} { // 1 is renewed in its second use
			advanceTime(after)
			_, err := authenticateKey(t.Context(), p, 1+i%2)
			require.NoError(t, err)
			synctest.Wait()
		}
		require.Equal(t, 2, d.callsFor(1))
		require.Equal(t, 1, d.callsFor(2))
	})
}

// A renewal that finds no free slot succeeds later.
func TestRenewalWithoutFreeSlot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newKeyChecker(1, 2, 3)
		p := newAPIKeys(t, d, 2)
		for range 2000 {
			for n := range 3 {
				took, err := authenticateKey(t.Context(), p, n+1)
				require.NoError(t, err)
				require.Zero(t, took)
			}
			d.respondWith(500*time.Millisecond, nil)
			advanceTime(10 * time.Millisecond)
		}
		require.InDelta(t, 3*20/2.5, d.callCount(), 6)
	})
}

// Renewals do not queue, so a request that needs a check never waits behind one that has not begun.
func TestRenewalsDoNotDelayRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newKeyChecker(0, 1, 2, 3, 4, 5, 6, 7)
		p := newAPIKeys(t, d, 2)
		useKeys := func() {
			for n := range 7 {
				_, err := authenticateKey(t.Context(), p, n)
				require.NoError(t, err)
				synctest.Wait()
			}
		}
		useKeys()
		advanceTime(3 * time.Second)
		d.respondWith(100*time.Millisecond, nil)
		useKeys() // all seven keys are due, and two renewals begin
		took, err := authenticateKey(t.Context(), p, 7)
		require.NoError(t, err)
		require.Equal(t, 200*time.Millisecond, took, "the running renewal, and the key's own check")
	})
}

// If the request that started a check ends, other requests for the same key still get a result.
func TestCheckSurvivesFirstCaller(t *testing.T) {
	t.Parallel()
	for what, patience := range map[string]time.Duration{"in line": 500 * time.Millisecond, "in the middle of the question": 2500 * time.Millisecond} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				d := newKeyChecker(1, 2)
				d.respondWith(2*time.Second, nil)
				p := newAPIKeys(t, d, 2) // one of the slots is open to new keys
				go func() { _, _ = authenticateKey(t.Context(), p, 1) }()
				synctest.Wait()
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				first := make(chan error)
				go func() { _, err := authenticateKey(ctx, p, 2); first <- err }()
				synctest.Wait()
				second := make(chan error)
				go func() { _, err := authenticateKey(t.Context(), p, 2); second <- err }()
				modulestest.Refused(t, <-first, status.Unavailable, "api_keys_unchecked")
				require.NoError(t, <-second)
				require.Equal(t, 1, d.callsFor(2))
			})
		})
	}
}

func TestStopCancelsChecks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newKeyChecker(1, 2, 3)
		d.respondWith(2*time.Second, nil)
		p := newAPIKeys(t, d, 2)
		waiting := make(chan error)
		for n := range 3 {
			go func() { _, err := authenticateKey(t.Context(), p, n+1); waiting <- err }()
		}
		synctest.Wait()
		began := time.Now()
		p.Stop()
		for range 3 {
			modulestest.Refused(t, <-waiting, status.Unavailable, "api_keys_unchecked")
		}
		_, err := authenticateKey(t.Context(), p, 1)
		modulestest.Refused(t, err, status.Unavailable, "api_keys_unchecked")
		require.Zero(t, time.Since(began))
		_, _, pending := p.Sizes()
		require.Zero(t, pending)
	})
}

// With many keys, a small cache and revocations, no key gets the principal of another.
func TestAPIKeysConcurrentUse(t *testing.T) {
	t.Parallel()
	d := newKeyChecker()
	for n := range 300 {
		d.issue(n, time.Time{})
	}
	p := newAPIKeys(t, d, 8)
	var all sync.WaitGroup
	for worker := range 8 {
		all.Go(func() {
			for i := range 2000 {
				n := (worker*37 + i) % 300
				if _, err := authenticateKey(t.Context(), p, n); err != nil && n%3 != 0 {
					t.Error(fmt.Errorf("key %d: %w", n, err))
				}
				if i%50 == 0 {
					d.revoke(n / 3 * 3)
				}
			}
		})
	}
	all.Wait()
}
