package systemtest

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/systemtest/testdata/loans"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// lender is a running program of testdata/loans. Its methods pay with a key, and return the receipt.
type lender struct {
	*apiClient
	// node runs the gateway and the module loan.
	node *process
}

func (l lender) receipt(path string, headers ...string) (receipt string) {
	l.t.Helper()
	require.NoError(l.t, json.Unmarshal(l.expect(200, "POST", path, "", headers...).body, &receipt))
	require.Contains(l.t, receipt, "receipt ", path)
	return receipt
}

func (l lender) byClient(key string) string { return l.receipt("/payments", "Idempotency-Key", key) }
func (l lender) byForm(key string) string   { return l.receipt("/forms/" + key) }
func (l lender) byJob(key string) string    { return l.receipt("/loans/" + key) }

func (l lender) bySchedule() string {
	l.node.RunCommand("schedules", "run", loans.Fee)
	return l.receipt("/loans/" + loans.Fee)
}

// requireErasedReplyIsRefused gives the reply to a form's key the format of an erased one, which TestErasedFormat fixes. The program cannot
// call Forget, because release 0.6 must compile it.
func (l lender) requireErasedReplyIsRefused(bank moduleData, key string) {
	defer bank.db.Close()
	bank.execute(`UPDATE SCHEMA.stored_replies SET fingerprint = 'erased', answer = 'erased', hashes = NULL WHERE key = $1`, key)
	require.Contains(l.t, string(l.expect(422, "POST", "/forms/"+key, "").body), "idempotency_key_reused")
}

// TestKeysOfJobsDuringARoll lets release 0.6 and this one take turns on the same replies.
func TestKeysOfJobsDuringARoll(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	const current = "holon-loans"
	old := buildTestProgram(t, "0.6", "loans", "Main(%q)")
	for _, engine := range []string{"SQLite", "PostgreSQL with tenants"} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			var env, flags []string
			if engine != "SQLite" {
				env = []string{loans.TenantsVariable + "=1"}
				flags = []string{"--database", postgrestest.Database(t)}
				runBinary(t, old, "db", "init", flags[1])
			}
			with := func(callers, bank string, work func(lender)) {
				first := startProgram(t, nodetest.Program{Path: bank, Env: env}, dir, append([]string{"-m", "bank,user"}, flags...)...)
				second := startProgram(t, nodetest.Program{Path: callers, Env: env}, dir,
					append([]string{"--name", "n2", "-m", "gateway,loan", "--join", first.GossipAddr()}, flags...)...)
				nodetest.AwaitCluster(first.Node, second.Node)
				work(lender{&apiClient{t: t, url: second.URL}, second})
				second.AwaitEventsDelivered()
				second.Stop()
				first.Stop()
			}

			var oldJob, oldClient, oldForm, oldFee, newJob, newClient, lateJob, lateClient string
			with(old, old, func(l lender) {
				oldJob = l.byJob("old-job")
				oldClient = l.byClient("old-client")
				oldForm = l.byForm("old-form")
				oldFee = l.bySchedule()
				require.Equal(t, oldForm, l.byJob("old-form"), "release 0.6 gives a client's reply to a job")
				require.JSONEq(t, `"idempotency_key_reused"`, string(l.expect(200, "POST", "/loans/old-client", "").body))
			})
			with(current, current, func(l lender) {
				require.Equal(t, oldJob, l.byJob("old-job"))
				require.Equal(t, oldFee, l.bySchedule())
				lateJob = l.byJob("old-client")
				require.NotEqual(t, oldClient, lateJob)
				require.NotEqual(t, oldForm, l.byJob("old-form"))
				lateClient = l.byForm("old-job")
				require.NotEqual(t, oldJob, lateClient)
				require.Equal(t, oldClient, l.byClient("old-client"))
				require.Equal(t, oldForm, l.byForm("old-form"))
				newJob = l.byJob("new-job")
				newClient = l.byClient("new-client")
			})
			with(old, current, func(l lender) {
				require.Equal(t, lateJob, l.byJob("old-client"))
				require.Equal(t, lateClient, l.byForm("old-job"))
				require.Equal(t, oldFee, l.bySchedule())
			})
			with(current, old, func(l lender) {
				require.Equal(t, newJob, l.byJob("new-job"))
				require.Equal(t, oldJob, l.byJob("old-job"))
				require.Equal(t, newClient, l.byClient("new-client"))
				require.Equal(t, oldFee, l.bySchedule())
				if engine != "SQLite" {
					l.requireErasedReplyIsRefused(openModuleData(t, "pgx", flags[1], "bank"), "old-form")
				}
			})
		})
	}
}

func TestClientCannotTakeTheKeyOfASchedule(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	nodes := startGroups(t, "holon-loans", []string{"bank,user", "gateway,loan"})
	l := lender{&apiClient{t: t, url: nodes[1].URL}, nodes[1]}
	ofClient := l.byForm(loans.Fee)
	fee := l.bySchedule()
	require.NotEqual(t, ofClient, fee)
	require.Equal(t, fee, l.bySchedule())
	require.Equal(t, ofClient, l.byForm(loans.Fee))
}
