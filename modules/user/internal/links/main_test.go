package links_test

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/org"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/links"
	"holon/modules/user/internal/sites"
	"holon/modules/user/internal/store"
	"holon/transport/contract"
	"holon/transport/status"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const password = "correct horse"

// testEnv is the fake clock, the sender and the publisher that all replicas share.
type testEnv struct {
	t               *testing.T
	elapsed         atomic.Int64
	requireVerified bool
	// send returns the result of each attempt. If it is nil, every mail is accepted.
	send func(context.Context, user.Mail) error

	// orgFailure is the error of each call of the org module, unless it is nil.
	orgFailure error

	mu        sync.Mutex
	attempted []user.Mail
}

func (w *testEnv) now() time.Time {
	return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC).Add(time.Duration(w.elapsed.Load()))
}

func (w *testEnv) pass(d time.Duration) { w.elapsed.Add(int64(d)) }

func (w *testEnv) Publish(context.Context, contract.Fact) error { return nil }

// FindHost stands in for an org module that knows one host name.
func (w *testEnv) FindHost(_ context.Context, q org.HostQuery) (org.HostInfo, error) {
	return org.HostInfo{IsRegistered: q.Host == "south.shop.test", IsInDomain: true}, w.orgFailure
}

func (w *testEnv) Send(ctx context.Context, m user.Mail) error {
	w.mu.Lock()
	w.attempted = append(w.attempted, m)
	w.mu.Unlock()
	if w.send == nil {
		return nil
	}
	return w.send(ctx, m)
}

// replica is the module on a real database, with a worker that runs only when the test calls it.
type replica struct {
	*testEnv
	*links.Service
	core    *core.Core
	store   core.Stores
	worker  *links.Worker
	mails   *links.Queue
	sql     *moduledb.Queries[sqlconn.DBTX]
	metrics *prometheus.Registry
}

// start returns a replica on SQLite.
func start(t *testing.T, s links.Settings) *replica { return (&testEnv{t: t}).replica(s, nil) }

func (w *testEnv) replica(s links.Settings, server *moduledb.Server) *replica {
	t, log := w.t, slog.New(slog.DiscardHandler)
	db, err := moduledb.New(moduledb.Params{Module: "user", Dir: t.TempDir(), Migrations: store.Migrations, Log: log, Server: server, Twice: true})
	require.NoError(t, err)
	eventlog.New(db) // a migration reads its tables
	r := &replica{testEnv: w, metrics: prometheus.NewRegistry(), store: store.New(db)}
	r.sql = moduledb.Bind(db, func(_ context.Context, c sqlconn.DBTX) (sqlconn.DBTX, error) { return c, nil })
	s.ResetTTL, s.VerifyTTL, s.SendTimeout, s.MailsPerIP = 10*time.Minute, 24*time.Hour, 30*time.Second, cmp.Or(s.MailsPerIP, 30)
	queue, err := links.NewQueue(db, s, log, r.metrics, w.now)
	require.NoError(t, err)
	r.core, err = core.New(r.store, w, core.Settings{TokenTTL: time.Hour, MaxConcurrentHashes: 4, MaxWrongAttempts: 2, MailQueue: queue,
		AccountPolicy: core.AccountPolicy{VerifyNewEmail: s.Verify, RequireVerified: w.requireVerified}}, w.now)
	require.NoError(t, err)
	r.mails = queue
	r.Service = links.NewService(queue, r.core.Addresses, r.core.Passwords)
	r.worker = links.NewWorker(queue, r.core.Addresses, links.MailComposer{
		ResetPage: "/r", VerifyPage: "https://shop.test/#/v", Origin: "https://shop.test",
		Sites: sites.New(sites.Settings{MailURL: "https://shop.test"}, w),
	}, w)
	require.NoError(t, db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
	require.NoError(t, r.core.EnsureKeys(t.Context()))
	r.deliver()
	return r
}

// account adds an account without the cost of a hash. Its id is the part of the address before the @.
func (r *replica) account(email string) (id string) {
	id, _, _ = strings.Cut(email, "@")
	require.NoError(r.t, r.store.Accounts.Update(r.t.Context(), func(ctx context.Context, db core.AccountTables) error {
		return db.Accounts.Insert(ctx, core.Account{ID: id, Name: "Ada", Email: email, Version: 1})
	}))
	return id
}

// deliver runs the worker until nothing is due, and returns all attempts since the last call.
func (r *replica) deliver() []user.Mail {
	r.t.Helper()
	for wait := time.Duration(0); wait == 0; {
		var err error
		wait, err = r.worker.Step(r.t.Context())
		require.NoError(r.t, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	tried := r.attempted
	r.attempted = nil
	return tried
}

// requestToken requests a link and returns its token.
func (r *replica) requestToken(request func(context.Context, user.LinkRequest) (user.LinkReply, error), email string) string {
	r.t.Helper()
	r.request(request, email)
	mails := r.deliver()
	require.Len(r.t, mails, 1)
	return tokenOf(mails[0])
}

func (r *replica) request(request func(context.Context, user.LinkRequest) (user.LinkReply, error), email string) {
	r.t.Helper()
	_, err := request(r.t.Context(), user.LinkRequest{Email: email})
	require.NoError(r.t, err)
}

func tokenOf(m user.Mail) string {
	_, token, _ := strings.Cut(m.Link, "token=")
	return token
}

func (r *replica) verify(token string) error {
	_, err := r.VerifyEmail(r.t.Context(), user.VerifyEmailRequest{Token: token})
	return err
}

func (r *replica) reset(token string) error {
	_, err := r.ResetPassword(r.t.Context(), user.ResetPasswordRequest{Token: token, Password: password})
	return err
}

func (r *replica) as(id string) context.Context {
	return contract.WithPrincipal(r.t.Context(), contract.Principal{Subject: id, SignedInAt: r.now()})
}

// changeEmail changes an address as the account's owner, or as an admin if current is empty.
func (r *replica) changeEmail(id, email, current string) (user.User, error) {
	ctx := r.as(id)
	if current == "" {
		ctx = contract.WithPrincipal(ctx, contract.Principal{Subject: "root", Roles: []string{contract.RoleAdmin}, SignedInAt: r.now()})
	}
	return r.core.Update(ctx, user.UpdateRequest{ID: id, Email: &email, CurrentPassword: current})
}

func (r *replica) exec(statement string) {
	r.t.Helper()
	require.NoError(r.t, r.sql.Write(r.t.Context(), func(ctx context.Context, c sqlconn.DBTX) error {
		_, err := c.ExecContext(ctx, statement)
		return err
	}))
}

func (r *replica) countRows(table string) (n int) {
	r.t.Helper()
	require.NoError(r.t, r.sql.Read(r.t.Context(), func(ctx context.Context, c sqlconn.DBTX) error {
		return c.QueryRowContext(ctx, "SELECT count(*) FROM "+table).Scan(&n)
	}))
	return n
}

func (r *replica) queue() user.MailQueue {
	r.t.Helper()
	q, err := r.ListMail(r.t.Context(), user.ListMailRequest{})
	require.NoError(r.t, err)
	return q
}

func requireReason(t *testing.T, reason string, err error) {
	t.Helper()
	require.Error(t, err)
	require.Equal(t, reason, status.From(err).Reason, "%v", err)
}

// summary lists the kind and the recipient of each mail.
func summary(mails []user.Mail) (list []string) {
	for _, m := range mails {
		list = append(list, string(m.Kind)+" "+m.To)
	}
	return list
}
