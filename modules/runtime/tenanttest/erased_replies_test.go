package tenanttest_test

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/json"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/kernel"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/status"
)

// admission adds a patient, and is its own reply. The reply is about About.
type admission struct {
	Name  string
	About []string
	Once  contract.Once
}

func newAdmission(key, name string, about ...string) admission {
	fingerprint := sha256.Sum256([]byte(name))
	return admission{Name: name, About: about, Once: contract.Once{Key: key, Fingerprint: fingerprint[:]}}
}

type wardClient func(context.Context, admission) (string, error)

var (
	// A module may call wardAdmit, so its replies have claims.
	wardAdmit     = contract.Method[admission, string]{Name: "ward.admit", Callers: []contract.Caller{contract.Gateway, "people"}}
	admitLater    = contract.Topic[admission]{Name: "ward.ordered", Schema: 1, Key: func(a admission) string { return a.Name }}
	admitInFlow   = steps.Flow[admission]{Name: "ward.transfer", Key: admitLater.Key}
	personDeleted = contract.Topic[string]{Name: "people.deleted", Schema: 1, Key: func(id string) string { return id }}
)

const ownReplyTable = `CREATE TABLE answers (subject text, operation text, key text, fingerprint bytea, answer text, created_at bigint,
	PRIMARY KEY (subject, operation, key));`

// ward is a module that stores replies, and has no code for accounts.
type ward struct {
	table   string
	node    *modulestest.Node
	db      *sql.DB
	replies *idempotency.Store
	outbox  *events.Outbox
	runs    *steps.Store
	// hasUndone is true once the flow has undone its step.
	hasUndone atomic.Bool
}

func (w *ward) module(name string) modules.Module {
	up := "-- +goose Up\nCREATE TABLE patients (name text NOT NULL);" + ownReplyTable
	m := modules.New(contract.Contract{Module: name, Major: 1},
		modules.Database(fstest.MapFS{"1_patients.sql": {Data: []byte(up)}}), modules.SharedTables("patients", "answers"),
		modules.Run(func(db *sql.DB, replies *idempotency.Store, outbox *events.Outbox) modules.Runner {
			w.db = db
			w.replies = replies
			w.outbox = outbox
			return nil
		}))
	if w.table != "stored_replies" {
		m = m.With(modules.ReplyTable(w.table))
	}
	return m
}

// servingModule is like module, and also has a method, a job and a flow that admit a patient.
func (w *ward) servingModule() modules.Module {
	m := kernel.Open(w.module("ward"))
	m.Contract.Methods = []contract.Described{wardAdmit}
	m.Contract.Topics = []contract.AnyTopic{admitLater}
	job := func(ctx context.Context, a admission) error {
		_, err := w.admit(ctx, a)
		return err
	}
	flow := func(r *steps.Run, a admission) error {
		admit := func(ctx context.Context, _ contract.Once, a admission) error { return job(ctx, a) }
		discharge := func(context.Context, contract.Once, admission) error {
			w.hasUndone.Store(true)
			return nil
		}
		return steps.Exec(r, "admit", admit, a, steps.Undo(discharge))
	}
	handlers := func(runs *steps.Store) []rpc.Handler {
		w.runs = runs
		return []rpc.Handler{rpc.Handle(wardAdmit, w.admit)}
	}
	return modules.Module(kernel.Seal(m)).With(modules.Job(admitLater, job), modules.Flow(admitInFlow, flow),
		modules.Serve(func(l rpc.Link) wardClient { return rpc.Bind(l, wardAdmit) }, handlers))
}

func (w *ward) admit(ctx context.Context, a admission) (string, error) {
	reply, _, err := idempotency.Do(ctx, w.replies, "ward.admit", a.Once, func(ctx context.Context) (string, error) {
		idempotency.About(ctx, a.About...)
		return a.Name, storage.ExecOne(ctx, w.db, nil, `INSERT INTO patients VALUES ($1)`, a.Name)
	})
	return reply, err
}

func (w *ward) call(ctx context.Context, a admission) (string, error) {
	if w.node == nil {
		return w.admit(ctx, a)
	}
	return modulestest.Client[wardClient](w.node, "ward", contract.Gateway)(ctx, a)
}

func (w *ward) requireReply(ctx context.Context, t *testing.T, a admission) {
	t.Helper()
	reply, err := w.call(ctx, a)
	require.NoError(t, err)
	require.Equal(t, a.Name, reply)
}

// requireErased requires that a repeat is refused and adds no patient, and that the table has no trace of the request.
func (w *ward) requireErased(ctx context.Context, t *testing.T, a admission) {
	t.Helper()
	before := w.count(t, `patients`)
	_, err := w.call(ctx, a)
	modulestest.Refused(t, err, status.Conflict, "reply_erased")
	_, _, err = idempotency.Find[string](ctx, w.replies, "ward.admit", a.Once)
	modulestest.Refused(t, err, status.Conflict, "reply_erased")
	require.Equal(t, before, w.count(t, `patients`))
	require.Zero(t, w.count(t, w.table+` WHERE answer LIKE $1 OR fingerprint = $2`, "%"+a.Name+"%", a.Once.Fingerprint))
}

func (w *ward) count(t *testing.T, from string, args ...any) (rows int) {
	t.Helper()
	require.NoError(t, w.db.QueryRowContext(t.Context(), `SELECT count(*) FROM `+from, args...).Scan(&rows))
	return rows
}

// people is an author's own module for accounts.
type people struct {
	db     *sql.DB
	outbox *events.Outbox
}

func (p *people) module(parts ...any) modules.Module {
	return modules.New(contract.Contract{Module: "people", Major: 1, Topics: []contract.AnyTopic{personDeleted}},
		modules.Database(nil), modules.SharedByTenants(), modules.Tenant(tenant), modules.DeletesAccounts(personDeleted),
		modules.Run(func(db *sql.DB, outbox *events.Outbox) modules.Runner {
			p.db = db
			p.outbox = outbox
			return nil
		})).With(parts...)
}

func (p *people) delete(t *testing.T, id string) {
	t.Helper()
	publish := func(ctx context.Context) error { return p.outbox.Publish(ctx, personDeleted.Fact(id)) }
	require.NoError(t, storage.Transact(t.Context(), p.db, publish))
}

func asUserOf(t *testing.T, subject, tenantID string) context.Context {
	t.Helper()
	ctx, err := tenant.With(modulestest.As(t, subject), tenantID)
	require.NoError(t, err)
	return ctx
}

func startWard(t *testing.T, mode modulestest.Mode, table string, options ...modulestest.Option) (*ward, *people) {
	t.Helper()
	w := &ward{table: table}
	p := new(people)
	w.node = modulestest.Start(t, mode, []modules.Module{p.module(), w.servingModule()}, options...)
	return w, p
}

func withEachReplyTable(t *testing.T, test func(*testing.T, *ward, *people)) {
	t.Helper()
	for _, table := range []string{"stored_replies", "answers"} {
		t.Run(table, func(t *testing.T) {
			t.Parallel()
			onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
				w, p := startWard(t, mode, table)
				test(t, w, p)
			})
		})
	}
}

func TestForgetErasesOnlyTheTenantsRepliesAboutARow(t *testing.T) {
	t.Parallel()
	withEachReplyTable(t, func(t *testing.T, w *ward, _ *people) {
		inA := asUserOf(t, "nurse", "a")
		inB := asUserOf(t, "nurse", "b")
		ada := newAdmission("k\x00", "Ada", "patient/17", "doctor/\x00", "patient/17")
		eve := newAdmission("k\x00", "Eve", "patient/17")
		kim := newAdmission("other", "Kim", "patient/18")
		w.requireReply(inA, t, ada)
		w.requireReply(inB, t, eve)
		w.requireReply(inA, t, kim)
		w.requireReply(inA, t, newAdmission("", "Without a key", "patient/17"))
		require.Zero(t, w.count(t, w.table+` WHERE subject LIKE '%patient%'`))

		modulestest.Refused(t, w.replies.Forget(tenant.All(inA), "patient/17"), status.Internal, "no_tenant")
		errRolledBack := errors.New("rolled back")
		require.ErrorIs(t, storage.Transact(inA, w.db, func(ctx context.Context) error {
			return errors.Join(w.replies.Forget(ctx, "patient/17"), errRolledBack)
		}), errRolledBack)
		w.requireReply(inA, t, ada)

		require.NoError(t, storage.Transact(inA, w.db, func(ctx context.Context) error { return w.replies.Forget(ctx, "patient/17", "none") }))
		w.requireErased(inA, t, ada)
		require.NoError(t, w.replies.Forget(inA, "doctor/\x00"))
		w.requireErased(inA, t, ada)
		w.requireReply(inB, t, eve)
		w.requireReply(inA, t, kim)
		require.Equal(t, 4, w.count(t, `patients`))
		require.Equal(t, 2, w.count(t, w.table+` WHERE answer = 'request' AND key <> '0'`), "a claim's key is a hash of the request")
	})
}

func TestForgetInTheFunctionOfDo(t *testing.T) {
	t.Parallel()
	withEachReplyTable(t, func(t *testing.T, w *ward, _ *people) {
		ctx := asUserOf(t, "nurse", "a")
		do := func(a admission, change func(context.Context) error) {
			_, _, err := idempotency.Do(ctx, w.replies, "ward.admit", a.Once, func(ctx context.Context) (string, error) {
				return a.Name, change(ctx)
			})
			require.NoError(t, err)
		}
		renamed := newAdmission("rename", "Ada")
		do(renamed, func(ctx context.Context) error {
			err := w.replies.Forget(ctx, "patient/17")
			idempotency.About(ctx, "patient/17")
			return err
		})
		w.requireReply(ctx, t, renamed)

		deleted := newAdmission("delete", "Eve")
		do(deleted, func(ctx context.Context) error {
			idempotency.About(ctx, "patient/17")
			return w.replies.Forget(ctx, "patient/17")
		})
		w.requireErased(ctx, t, renamed)
		w.requireErased(ctx, t, deleted)
	})
}

func TestHandlerForAllTenantsForgetsInTheTenantThatItNames(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		forget := func(ctx context.Context, v visit, replies *idempotency.Store) error {
			ctx, err := tenant.With(ctx, v.Tenant)
			if err != nil {
				return err
			}
			return replies.Forget(ctx, "patient/"+v.Number)
		}
		r := new(rooms)
		w := &ward{table: "stored_replies"}
		n := modulestest.Start(t, mode, []modules.Module{r.module(),
			w.module("ward").With(modules.Tenant(tenant), modules.SharedCommits(), modules.On(houseClosed, forget))})
		ada := newAdmission("k", "Ada", "patient/17")
		eve := newAdmission("k", "Eve", "patient/17")
		w.requireReply(asUserOf(t, "nurse", "a"), t, ada)
		w.requireReply(asUserOf(t, "nurse", "b"), t, eve)
		r.publish(t.Context(), t, houseClosed.Fact(visit{Tenant: "a", Number: "17"}))
		require.Empty(t, parkedReasons(t, n))
		w.requireErased(asUserOf(t, "nurse", "a"), t, ada)
		w.requireReply(asUserOf(t, "nurse", "b"), t, eve)
	})
}

func TestErasureWhileTenantsAreDeclaredAndRemoved(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		dir := modulestest.Dir(t.TempDir())
		w := &ward{table: "stored_replies"}
		ctx := asUserOf(t, "nurse", "a")
		before := newAdmission("k", "Ada", "patient/17")
		during := newAdmission("l", "Eve", "patient/18")
		n := modulestest.Start(t, mode, []modules.Module{w.module("ward")}, dir)
		w.requireReply(ctx, t, before)
		n.Stop()

		n = modulestest.Start(t, mode, []modules.Module{w.module("ward").With(modules.Tenant(tenant))}, dir)
		require.NoError(t, w.replies.Forget(ctx, "patient/17"))
		w.requireErased(ctx, t, before)
		w.requireReply(ctx, t, during)
		n.Stop()

		modulestest.Start(t, mode, []modules.Module{w.module("ward")}, dir)
		require.NoError(t, w.replies.Forget(ctx, "patient/18"))
		w.requireErased(ctx, t, during)
	})
}

func TestAboutRefusesAnotherContext(t *testing.T) {
	t.Parallel()
	w, _ := startWard(t, modulestest.InProcess, "stored_replies")
	ctx := asUserOf(t, "nurse", "a")
	require.Panics(t, func() { idempotency.About(ctx, "patient/17") })
	var ended context.Context
	_, _, err := idempotency.Do(ctx, w.replies, "ward.admit", contract.Once{Key: "k"}, func(ctx context.Context) (int, error) {
		ended = ctx
		return 0, nil
	})
	require.NoError(t, err)
	require.Panics(t, func() { idempotency.About(ended, "patient/17") })
	_, _, err = idempotency.Do(ctx, w.replies, "ward.admit", contract.Once{Key: "l"}, func(ctx context.Context) (int, error) {
		idempotency.About(tenant.All(ctx), "patient/17")
		return 0, nil
	})
	require.ErrorContains(t, err, "another tenant")
}

func TestBackgroundWorkThatMeetsAnErasedReplyEnds(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		noRetries := modulestest.Delivery(func(d *modulestest.DeliverySettings) { d.Retry = nil })
		w, _ := startWard(t, mode, "stored_replies", noRetries)
		ctx := asUserOf(t, "", "a")
		order := func(a admission) []string {
			require.NoError(t, storage.Transact(ctx, w.db, func(ctx context.Context) error { return w.outbox.Publish(ctx, admitLater.Fact(a)) }))
			return parkedReasons(t, w.node)
		}
		ofClient := admission{Name: "Eve", About: []string{"patient/16"}, Once: contract.Once{Key: "k"}}
		w.requireReply(ctx, t, ofClient)
		require.NoError(t, w.replies.Forget(ctx, "patient/16"))
		ofJob := admission{Name: "Ada", About: []string{"patient/17"}, Once: contract.Once{Key: "k"}}
		require.Empty(t, order(ofJob), "a client's erased reply does not block a job's key")
		require.NoError(t, w.replies.Forget(ctx, "patient/17"))

		require.NoError(t, storage.Transact(ctx, w.db, func(ctx context.Context) error {
			_, err := admitInFlow.Start(ctx, w.runs, ofJob)
			return err
		}))
		parked := order(ofJob)
		require.Len(t, parked, 1)
		require.Contains(t, parked[0], "its reply was erased")
		require.True(t, w.hasUndone.Load(), "the work was done, so the flow must not take the error for a refusal")

		// The job gets the Once of a request whose reply has expired. Only the claim is left.
		claimed := newAdmission("claimed", "Kim", "patient/18")
		w.requireReply(asUserOf(t, "nurse", "a"), t, claimed)
		_, err := w.db.ExecContext(ctx, `DELETE FROM stored_replies WHERE created_at < $1`, time.Now().Add(time.Hour).UnixMicro())
		require.NoError(t, err)
		require.NoError(t, w.replies.Forget(ctx, "patient/18"))
		require.Zero(t, w.count(t, `stored_replies WHERE fingerprint = $1`, claimed.Once.Fingerprint))
		require.Contains(t, strings.Join(order(claimed), "\n"), "a request and a job have used this idempotency key")
		require.Equal(t, 3, w.count(t, `patients`))
	})
}

func TestDeletedAccountLosesItsRepliesInAllTenants(t *testing.T) {
	t.Parallel()
	withEachReplyTable(t, func(t *testing.T, w *ward, p *people) {
		inA := asUserOf(t, "ada", "a")
		inB := asUserOf(t, "ada", "b")
		inNone := tenant.None(inA)
		other := asUserOf(t, "adam", "a")
		own := newAdmission("k", "Lovelace")
		aboutHer := newAdmission("about", "Byron", "user/ada")
		kept := newAdmission("k", "Smith", "user/adam")
		for _, ctx := range []context.Context{inA, inB, inNone} {
			w.requireReply(ctx, t, own)
		}
		w.requireReply(other, t, aboutHer)
		w.requireReply(other, t, kept)

		p.delete(t, "ada")
		require.Empty(t, parkedReasons(t, w.node))
		for _, ctx := range []context.Context{inA, inB, inNone} {
			w.requireErased(ctx, t, own)
		}
		w.requireErased(other, t, aboutHer)
		w.requireReply(other, t, kept)

		late := newAdmission("late", "Babbage")
		w.requireReply(inB, t, late)
		isErased := func() bool { return w.count(t, w.table+` WHERE answer LIKE '%Babbage%'`) == 0 }
		require.Eventually(t, isErased, time.Minute, 20*time.Millisecond)
		w.requireErased(inB, t, late)
	})
}

func TestRepliesAreErasedInAModuleThatWasDownAndIsRenamed(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		dir := modulestest.Dir(t.TempDir())
		w := &ward{table: "stored_replies"}
		p := new(people)
		ctx := asUserOf(t, "ada", "a")
		own := newAdmission("k", "Lovelace")
		tagged := newAdmission("l", "Byron", "patient/17")
		n := modulestest.Start(t, mode, []modules.Module{p.module(), w.module("ward")}, dir)
		w.requireReply(ctx, t, own)
		w.requireReply(asUserOf(t, "nurse", "a"), t, tagged)
		n.Stop()

		n = modulestest.Start(t, mode, []modules.Module{p.module()}, dir, modulestest.Elsewhere(w.module("ward")))
		p.delete(t, "ada")
		n.Stop()

		n = modulestest.Start(t, mode, []modules.Module{p.module(), w.module("clinic").With(modules.RenamedFrom("ward"))}, dir)
		require.Empty(t, parkedReasons(t, n))
		require.Equal(t, 2, w.count(t, `stored_replies WHERE answer LIKE '%Byron%'`), "a rename copies the replies")
		require.NoError(t, w.replies.Forget(ctx, "patient/17"))
		w.requireErased(ctx, t, own)
		w.requireErased(asUserOf(t, "nurse", "a"), t, tagged)
	})
}

func TestReplyEraserIsNoPartOfARelease(t *testing.T) {
	t.Parallel()
	w := &ward{table: "stored_replies"}
	with := kernel.OpenAll(new(people).module(), w.module("ward"))
	without := kernel.OpenAll(new(people).module(), w.module("ward"))
	without[0].AccountDeletion = nil
	require.Len(t, kernel.Complete(kernel.Complete(with))[1].Subscribers, 1)
	require.Empty(t, kernel.Complete(with)[1].Needs)
	require.Empty(t, kernel.Complete(with[1:])[0].Subscribers)

	stored := func(all []kernel.Module) string {
		text, err := json.Marshal(kernel.Declare(all))
		require.NoError(t, err)
		return string(text)
	}
	require.Equal(t, stored(without), stored(with))
}
