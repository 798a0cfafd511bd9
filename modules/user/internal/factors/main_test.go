package factors_test

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pquerna/otp/totp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/org"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/factors"
	"holon/modules/user/internal/links"
	"holon/modules/user/internal/sites"
	"holon/modules/user/internal/store"
	"holon/transport/contract"
	"holon/transport/status"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	oldKey = "0123456789abcdef0123456789abcdef"
	newKey = "fedcba9876543210fedcba9876543210"
	step   = 30 * time.Second
)

var defaultSites = sites.Settings{URL: "https://example.com", Origins: []string{"https://app.example.com", "http://plain.test"}}

// testEnv is a database with a fake clock and a fake org module. The accounts ada and bob exist.
type testEnv struct {
	t      *testing.T
	server *moduledb.Server // nil for SQLite
	policy core.AccountPolicy
	// sites replaces defaultSites.
	sites   *sites.Settings
	elapsed atomic.Int64
}

// onBothEngines runs a test with two replicas on PostgreSQL, and with one node in the place of both on SQLite.
func onBothEngines(t *testing.T, test func(t *testing.T, a, b *replica)) {
	t.Parallel()
	t.Run("SQLite", func(t *testing.T) {
		t.Parallel()
		r := start(t, core.AccountPolicy{})
		test(t, r, r)
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		t.Parallel()
		database, err := postgres.Parse(postgrestest.Database(t))
		require.NoError(t, err)
		_, err = postgres.Prepare(t.Context(), database, database, []string{"user"})
		require.NoError(t, err)
		env := &testEnv{t: t, server: &moduledb.Server{Database: database}}
		test(t, env.open(t.TempDir(), oldKey).withAccounts(), env.open(t.TempDir(), oldKey))
	})
}

// start returns a node on SQLite.
func start(t *testing.T, policy core.AccountPolicy) *replica {
	return (&testEnv{t: t, policy: policy}).open(t.TempDir(), oldKey).withAccounts()
}

func (e *testEnv) now() time.Time {
	return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC).Add(time.Duration(e.elapsed.Load()))
}

func (e *testEnv) pass(d time.Duration) { e.elapsed.Add(int64(d)) }

func (e *testEnv) Publish(context.Context, contract.Fact) error { return nil }

const foreignHost = "shop.customer.test"

func (e *testEnv) FindHost(_ context.Context, q org.HostQuery) (org.HostInfo, error) {
	isInDomain := q.Host == "north.example.com" || q.Host == "south.example.com"
	return org.HostInfo{IsRegistered: isInDomain || q.Host == foreignHost, IsInDomain: isInDomain}, nil
}

type replica struct {
	*testEnv
	*factors.Service
	dir  string
	db   *moduledb.DB
	core *core.Core
	sql  *moduledb.Queries[sqlconn.DBTX]
	log  bytes.Buffer
}

func (e *testEnv) open(dir, keySetting string) *replica {
	t, discard := e.t, slog.New(slog.DiscardHandler)
	db, err := moduledb.New(moduledb.Params{
		Module: "user", Dir: dir, Migrations: store.Migrations, Log: discard, Server: e.server, Twice: true,
	})
	require.NoError(t, err)
	eventlog.New(db) // a migration reads its tables
	r := &replica{testEnv: e, dir: dir, db: db}
	r.sql = moduledb.Bind(db, func(_ context.Context, c sqlconn.DBTX) (sqlconn.DBTX, error) { return c, nil })
	mails, err := links.NewQueue(db, links.Settings{}, discard, prometheus.NewRegistry(), e.now)
	require.NoError(t, err)
	settings := core.Settings{TokenTTL: time.Hour, MaxConcurrentHashes: 1, MailQueue: mails, AccountPolicy: e.policy}
	r.core, err = core.New(store.New(db), e, settings, e.now)
	require.NoError(t, err)
	keys, err := factors.ParseKeys(keySetting)
	require.NoError(t, err)
	r.Service = factors.New(factors.Params{
		DB: db, SignIns: r.core.SignIns, Tickets: r.core.Tickets, Keys: keys, Log: slog.New(slog.NewTextHandler(&r.log, nil)), Now: e.now,
		Sites: sites.New(*cmp.Or(e.sites, &defaultSites), e),
	})
	require.NoError(t, db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
	require.NoError(t, r.core.EnsureKeys(t.Context()))
	return r
}

// restart stops the replica, and starts it again with other keys.
func (r *replica) restart(keySetting string) *replica {
	require.NoError(r.t, r.db.Close(r.t.Context()))
	return r.open(r.dir, keySetting)
}

func (r *replica) withAccounts() *replica {
	accounts := []user.ImportedAccount{{ID: "ada", Email: "ada@example.com"}, {ID: "bob", Email: "bob@example.com"}}
	_, err := r.core.ImportAccounts(r.t.Context(), user.ImportRequest{Accounts: accounts})
	require.NoError(r.t, err)
	return r
}

// as returns the context of a user who has just signed in.
func (r *replica) as(id string) context.Context {
	return contract.WithPrincipal(r.t.Context(), contract.Principal{Subject: id, SignedInAt: r.now(), HasSecondFactor: true})
}

// signInToken takes the first step of a sign-in.
func (r *replica) signInToken(id string) string {
	r.t.Helper()
	_, err := r.core.SignIns.Open(r.t.Context(), core.SignIn{AccountID: id})
	require.Error(r.t, err)
	require.Contains(r.t, status.From(err).Details, "sign_in_token")
	return status.From(err).Details["sign_in_token"]
}

// addApp sets up time-based codes, and returns their secret.
func (r *replica) addApp(id string) (secret string, reply user.AddFactorReply) {
	r.t.Helper()
	challenge, err := r.BeginFactor(r.as(id), user.BeginFactorRequest{Kind: "totp"})
	require.NoError(r.t, err)
	reply, err = r.AddFactor(r.as(id), user.AddFactorRequest{Ticket: challenge.Ticket, Code: r.code(challenge.Secret, 0)})
	require.NoError(r.t, err)
	return challenge.Secret, reply
}

// code returns what an authenticator app shows whose clock is ahead by some steps.
func (r *replica) code(secret string, steps int) string {
	code, err := totp.GenerateCode(secret, r.now().Add(time.Duration(steps)*step))
	require.NoError(r.t, err)
	return code
}

// signInWithCode takes both steps of a sign-in.
func (r *replica) signInWithCode(id, code string) error {
	_, err := r.SignInWithCode(r.t.Context(), user.SignInWithCodeRequest{SignInToken: r.signInToken(id), Code: code})
	return err
}

// race sends a code with several sign-ins at once, half of them to each replica. It counts the reasons of the errors, and "" for success.
func race(a, b *replica, id, code string, n int) map[string]int {
	requests := make([]user.SignInWithCodeRequest, n)
	for i := range requests {
		requests[i] = user.SignInWithCodeRequest{SignInToken: a.signInToken(id), Code: code}
	}
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i, request := range requests {
		wg.Go(func() { _, errs[i] = []*replica{a, b}[i%2].SignInWithCode(a.t.Context(), request) })
	}
	wg.Wait()
	reasons := map[string]int{}
	for _, err := range errs {
		reasons[reasonOf(err)]++
	}
	return reasons
}

func (r *replica) exec(statement string) {
	r.t.Helper()
	require.NoError(r.t, r.sql.Write(r.t.Context(), func(ctx context.Context, c sqlconn.DBTX) error {
		_, err := c.ExecContext(ctx, statement)
		return err
	}))
}

// countFactorRows counts the rows in all tables of this package.
func (r *replica) countFactorRows() (total int) {
	r.t.Helper()
	for _, table := range []string{"factors", "totp_secrets", "passkeys", "recovery_codes", "code_guesses"} {
		var n int
		require.NoError(r.t, r.sql.Read(r.t.Context(), func(ctx context.Context, c sqlconn.DBTX) error {
			return c.QueryRowContext(ctx, "SELECT count(*) FROM "+table).Scan(&n)
		}))
		total += n
	}
	return total
}

// reasonOf returns "" only for nil.
func reasonOf(err error) string {
	if err == nil {
		return ""
	}
	return cmp.Or(status.From(err).Reason, err.Error())
}

func requireReason(t *testing.T, reason string, err error) {
	t.Helper()
	require.Equal(t, reason, reasonOf(err), "%v", err)
}
