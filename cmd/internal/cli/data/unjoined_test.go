package data_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// TestOperatorSeesAnUnjoinedReplica runs two replicas of a publisher. The subscriber's nodes join only the first: one of a release
// without its job, and then one with it.
func TestOperatorSeesAnUnjoinedReplica(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	shop := noting("shop", 100)
	noted := kernel.Open(shop).Public[0].(contract.Topic[note])
	invite := modules.New(contract.Contract{Module: "invite"}, modules.Job(noted, func(context.Context, note) error { return nil }))
	joined := operator{t: t, dir: t.TempDir(), program: program.Program{Name: "holon", Version: "0.1.0", Modules: kernel.OpenAll(shop, invite)}}
	alone := operator{t: t, dir: t.TempDir(), program: joined.program}
	database := postgrestest.Database(t)
	joined.typed(exit.OK, "db init "+database)
	run := "run --log-format text --admin-addr 127.0.0.1:0 --node-addr 127.0.0.1:0 --gossip-addr 127.0.0.1:0 --database " + database
	joinedLog := joined.background(run + " --name a -m shop")
	gossip := joined.await(joinedLog.String, `gossip on (\S+)\)`)[1]
	older := operator{t: t, dir: joined.dir, program: joined.program}
	older.program.Modules = kernel.OpenAll(shop, modules.New(contract.Contract{Module: "invite"}, modules.Database(nil)))
	older.await(older.background(run+" --name c -m invite --join "+gossip).String, "node ready")
	aloneLog := alone.background(run + " --name b -m shop")
	alone.await(aloneLog.String, "node ready")

	alone.typed(exit.OK, "schedules run shop.note")
	alone.sees("events ls --limit 1", "invite.jobs +waiting .* no node of shop reaches a node with invite.jobs")
	alone.await(aloneLog.String, "a subscriber accepts no events.* check that it has joined this node")
	alone.sees("describe", "its events have been waiting for invite.jobs")

	joined.await(joined.background(run+" --name d -m invite --join "+gossip).String, "node ready")
	alone.sees("events ls", `(?s)shop +invite.jobs +0 .* delivered `)
	// The unjoined replica keeps trying until its next heartbeat shows that the other reaches the subscriber.
	require.Eventually(t, func() bool {
		var out liveOutput
		return alone.run(t.Context(), "describe", &out) == exit.OK && !strings.Contains(out.String(), "have been waiting")
	}, time.Minute, 20*time.Millisecond, "the unjoined replica leaves the subscriber to the other")
}
