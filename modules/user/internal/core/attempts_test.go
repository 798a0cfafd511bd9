package core_test

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// TestAttemptLimitPerAccount allows a stranger ten wrong passwords, and then one per minute. Meanwhile the owner can sign in from a
// known client, and from any client once the stranger has stopped.
func TestAttemptLimitPerAccount(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := newClock()
	u := start(t, openStore(t), c, core.Settings{MaxWrongAttempts: 10, MaxConcurrentHashes: 2})
	for _, name := range []string{"ada", "bob"} {
		_, err := u.Register(t.Context(), user.RegisterRequest{Name: name, Email: name + "@example.com", Password: "correct horse"})
		require.NoError(t, err)
	}
	login := func(name, password, client string) error {
		_, err := u.Login(t.Context(), user.LoginRequest{Email: name + "@example.com", Password: password, Client: client})
		return err
	}
	require.NoError(t, login("ada", "correct horse", "192.0.2.1"))
	for _, account := range []string{"ada", "nobody"} { // the limit must not reveal which account exists
		for i := range 10 {
			modulestest.Refused(t, login(account, "guess", "198.51.100."+strconv.Itoa(i)), status.Unauthenticated, "wrong_credentials")
		}
		e := modulestest.Refused(t, login(account, "guess", "198.51.100.99"), status.Exhausted, "too_many_attempts")
		require.Equal(t, "61", e.Details[status.DetailRetryAfter])
	}
	require.NoError(t, login("ada", "correct horse", "192.0.2.1"))
	require.NoError(t, login("bob", "correct horse", "198.51.100.1"))
	modulestest.Refused(t, login("ada", "correct horse", "203.0.113.1"), status.Exhausted, "too_many_attempts")
	c.pass(time.Minute)
	require.NoError(t, login("ada", "correct horse", "203.0.113.1"))
	c.pass(time.Minute)
	modulestest.Refused(t, login("ada", "guess", "198.51.100.99"), status.Unauthenticated, "wrong_credentials")
}

// TestManySignInsAtOnce checks that correct passwords are never limited, however many arrive at once from one network.
func TestManySignInsAtOnce(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	u := start(t, openStore(t), newClock(), core.Settings{MaxWrongAttempts: 3, MaxConcurrentHashes: 2})
	_, err := u.Register(t.Context(), user.RegisterRequest{Name: "Ada", Email: "ada@example.com", Password: "correct horse"})
	require.NoError(t, err)
	login := func(password, client string) error {
		_, err := u.Login(t.Context(), user.LoginRequest{Email: "ada@example.com", Password: password, Client: client})
		return err
	}
	errs := make(chan error, 16)
	for range cap(errs) {
		go func() { errs <- login("correct horse", "2001:db8::a") }()
	}
	for range cap(errs) {
		require.NoError(t, <-errs)
	}
	for range 3 {
		require.Error(t, login("guess", "198.51.100.1"))
	}
	modulestest.Refused(t, login("correct horse", "198.51.100.1"), status.Exhausted, "too_many_attempts")
	require.NoError(t, login("correct horse", "2001:db8::b"), "whose address changes now and then")
}

// TestAttemptLimitPerClient limits the wrong attempts of one IP address over all accounts, whether they exist or not.
func TestAttemptLimitPerClient(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := newClock()
	u := start(t, openStore(t), c, core.Settings{MaxWrongAttempts: 1, MaxConcurrentHashes: 2})
	register := func(client string) error {
		_, err := u.Register(t.Context(), user.RegisterRequest{Name: "Ada", Email: "ada@example.com", Password: "correct horse", Client: client})
		return err
	}
	require.NoError(t, register("2001:db8::1"))
	for i := range 20 {
		modulestest.Refused(t, register("2001:db8::"+strconv.Itoa(i+1)), status.Conflict, "email_taken")
	}
	modulestest.Refused(t, register("2001:db8::77"), status.Exhausted, "too_many_attempts")
	modulestest.Refused(t, register("2001:db8:1::1"), status.Conflict, "email_taken")
	for i := range 30 {
		modulestest.Refused(t, register([]string{"127.0.0.1", "::1", "10.0.0.1"}[i%3]), status.Conflict, "email_taken")
	}
}

func TestAttemptLimitPerClientIsASetting(t *testing.T) {
	t.Parallel()
	c := newClock()
	u := start(t, openStore(t), c, core.Settings{MaxWrongAttempts: 10, MaxWrongAttemptsPerIP: 2})
	guess := func(email string) error {
		_, err := u.Login(t.Context(), user.LoginRequest{Email: email, Password: "a guess", Client: "192.0.2.1"})
		return err
	}
	modulestest.Refused(t, guess("a@example.com"), status.Unauthenticated, "wrong_credentials")
	modulestest.Refused(t, guess("b@example.com"), status.Unauthenticated, "wrong_credentials")
	modulestest.Refused(t, guess("c@example.com"), status.Exhausted, "too_many_attempts")
	c.pass(5 * time.Minute)
	modulestest.Refused(t, guess("c@example.com"), status.Unauthenticated, "wrong_credentials")
}

// TestKnownClientsAreHashedFirst checks that a known client is served while many unknown clients try one account each.
func TestKnownClientsAreHashedFirst(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newPasswordHasher(t, 1)
		work := func() { <-time.After(25 * time.Millisecond) }
		ctx, stop := context.WithCancel(t.Context())
		var busy sync.WaitGroup
		defer busy.Wait()
		defer stop()
		for i := range 200 {
			busy.Go(func() {
				for n := 0; ctx.Err() == nil; n++ {
					if h.RunLimited(ctx, work, "account "+strconv.Itoa(i)+" "+strconv.Itoa(n)) != nil {
						<-time.After(5 * time.Millisecond) // the queue was full
					}
				}
			})
		}
		<-time.After(time.Second)
		for range 10 {
			began := time.Now()
			require.NoError(t, h.RunLimitedAsKnownClient(t.Context(), work, "account ada"))
			require.LessOrEqual(t, time.Since(began), 50*time.Millisecond, "one that runs, and its own")
		}
	})
}

// TestHasherIsFair checks that an occasional requester is served before busy ones, and gets a place in a full queue.
func TestHasherIsFair(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newPasswordHasher(t, 1)
		work := func() { <-time.After(25 * time.Millisecond) }
		ctx, stop := context.WithCancel(t.Context())
		var busy sync.WaitGroup
		defer busy.Wait()
		defer stop()
		for range 90 {
			busy.Go(func() {
				for ctx.Err() == nil {
					if h.RunLimited(ctx, work, "account bob", "client 198.51.100.1") != nil {
						<-time.After(5 * time.Millisecond) // the queue was full
					}
				}
			})
		}
		<-time.After(time.Second)
		for range 10 {
			began := time.Now()
			require.NoError(t, h.RunLimited(t.Context(), work, "account ada", "client 192.0.2.1"))
			require.LessOrEqual(t, time.Since(began), 50*time.Millisecond, "one that runs, and its own")
			<-time.After(100 * time.Millisecond)
		}
	})
}
