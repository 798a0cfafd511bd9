package data_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/cmd/systemtest/testdata/trip"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/kernel"
	"holon/modules/storage/steps"
	"holon/transport/runtime/testkit/testenv"
)

// giveRunToLaterVersionSQL makes a run look as if version 2 of its flow had started it, with another first step.
const giveRunToLaterVersionSQL = `UPDATE trip.holon_flow_runs
	SET data = (replace(data, '"pay"', '"prepay"')::jsonb || '{"needs_version": 2}')::text WHERE key = 'asleep'`

const smoothTripValues = `
input: {"password":"***","trip":"smooth"}
result: "confirmed"
do pay, arguments: "smooth"
do seat, arguments: "<b>12A</b>\u001b[2J\u009b"
do seat, result: "<b>12A</b>\u001b[2J\u009b"
do door code, arguments: "***"
do door code, result: "***"
do terms, arguments: too large to show: 20002 bytes, and the limit is 16 KiB
`

// TestOperatorRepairsFlows runs the flow's module on two replicas. The first node of the data dir has another module.
func TestOperatorRepairsFlows(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	o := operator{t: t, dir: t.TempDir(), program: program.Program{Name: "holon", Version: "0.1.0", Modules: kernel.OpenAll(noting("shop", 1), trip.Module())}}
	database := postgrestest.Database(t)
	o.typed(exit.OK, "db init "+database)
	run := "run --log-format text --admin-addr 127.0.0.1:0 --node-addr 127.0.0.1:0 --gossip-addr 127.0.0.1:0 --database " + database
	run += " -m trip --join " + o.await(o.background(run+" --name a -m shop").String, `gossip on (\S+)\)`)[1]
	log := o.background(run + " --name b")
	o.await(log.String, "node ready")
	o.sees("flows ls", "^no runs found in the modules that are running\n$")
	o.typed(exit.OK, "schedules run trip.start --node b")
	o.await(o.background(run+" --name c").String, "node ready")

	o.sees("flows ls --node a", `^FLOW.*\n(.* parked .*\n){2}.*no-refund +undoing .*\n.*slow +running .*\n(.* waiting .*\n){2}.* undone .*no seat is left\n.* done .*\n$`)
	o.sees("flows ls --flow trip.other -o json", `^\[]\n$`)
	o.sees("flows ls --status parked --limit 1", "node b has more runs")
	require.NotContains(t, o.typed(exit.OK, "flows ls --status parked --limit 2"), "more runs")
	o.sees("flows show trip.book no-mail", `(?s)parked because .*do ticket +done +1 .*do mail .*no such address`)
	o.typed(exit.OK, "flows resume trip.book no-mail")
	o.sees("flows show trip.book no-mail", `(?s)parked because .*do mail +\w+ +2 `)
	o.sees("describe --node b", "2 runs of its flows are parked: holon flows ls --status parked")
	o.sees("describe --node c", "2 runs of its flows are parked")
	require.Equal(t, 1, strings.Count(o.sees("top --once", "(?s).*trip has 2 parked runs.*")[0], "parked run"))

	o.sees("flows ls", `bank-down +waiting .*do pay: the bank does not answer`)
	o.sees("flows ls --status failing", `^FLOW.*\n.*no-refund +undoing .*\n.*bank-down +waiting .*\n$`)
	o.sees("top --once", "trip.book has 2 failing runs: ")
	o.sees("describe --node c", "trip.book has 2 failing runs: ")
	o.sees("top --once", "1 run of trip.book was undone after a refusal: .*no seat is left")
	require.Contains(t, o.typed(exit.OK, "flows show trip.book smooth --node a"), smoothTripValues)
	require.NotContains(t, o.typed(exit.OK, "flows show trip.book smooth -o json"), "hunter2")

	for line, message := range map[string]string{
		"flows ls --status stuck":                  `unknown status "stuck"`,
		"flows show trip.book nobody":              `found no run "nobody"`,
		"flows restart trip.book smooth":           "only an undone or dropped run",
		"flows park trip.book smooth":              "is already done",
		"flows drop trip.book smooth":              "is already done",
		"flows resume trip.book --parked --node a": "with --node",
	} {
		var out liveOutput
		require.NotZero(t, o.run(t.Context(), line, &out), line)
		require.Contains(t, out.String(), message)
	}
	o.typed(exit.Usage, "flows drop trip.book")
	o.typed(exit.Usage, "flows drop trip.book no-mail --parked")
	o.typed(exit.Usage, "flows drop trip.book no-mail --force")
	o.typed(exit.Usage, "flows restart trip.book --parked")
	o.typed(exit.Usage, "flows park trip.book --parked")
	nodes, err := admin.LocalNodeClients(o.program, o.dir)
	require.NoError(t, err)
	require.ErrorContains(t, nodes[0].Post(t.Context(), "/nodes/b/flows/drop", admin.FlowChangeRequest{Flow: "trip.book"}, nil), "give either")
	allRuns := admin.FlowChangeRequest{Flow: "trip.book", All: true}
	require.ErrorContains(t, nodes[1].Post(t.Context(), "/flows/restart", allRuns, nil), "of one run")
	for _, prefix := range []string{"", "/nodes/c"} {
		var withoutToken admin.FlowRun
		require.NoError(t, nodes[1].Get(t.Context(), prefix+"/flows/run?flow=trip.book&key=smooth", &withoutToken))
		require.Empty(t, withoutToken.Values)
		require.Contains(t, withoutToken.ValuesWithheld, "token")
	}
	nodes[1].Token = ""
	require.ErrorContains(t, nodes[1].Post(t.Context(), "/flows/drop", admin.FlowChangeRequest{Flow: "trip.book", All: true}, nil), "token")

	require.Regexp(t, `(?s)changed 1 run .*"no-mail" has done the step "ticket"`, o.typed(exit.Failed, "flows cancel trip.book --parked"))
	o.await(log.String, `operator's command done.*flows cancel`)
	o.sees("flows show trip.book paid-twice", "reason to undo: .*canceled")
	require.JSONEq(t, `{"changed": 1}`, o.typed(exit.OK, "flows drop trip.book no-mail -o json"))
	var state steps.State
	require.NoError(t, json.Unmarshal([]byte(o.typed(exit.OK, "flows show trip.book no-mail -o json")), &state))
	require.Equal(t, steps.Dropped, state.Status)

	o.typed(exit.OK, "flows restart trip.book no-mail")
	o.sees("flows show trip.book no-mail", `(?s)parked because .*do mail +\w+ +1 `)

	db, err := sql.Open("pgx", database)
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	_, err = db.ExecContext(t.Context(), giveRunToLaterVersionSQL)
	require.NoError(t, err)
	o.sees("flows show trip.book asleep", "waits because it needs version 2 .*--force")
	require.Contains(t, o.typed(exit.OK, "flows resume trip.book --parked --force"), "changed 2 runs")
	o.sees("flows show trip.book asleep", `(?s)do prepay +skipped .*do pay +done`)
	o.typed(exit.OK, "flows cancel trip.book asleep --force")
	o.sees("flows show trip.book asleep", `parked because .*the skipped step "prepay"`)
	o.typed(exit.OK, "flows cancel trip.book asleep --force")
	o.sees("flows ls --status undone", "asleep")
}

func TestProgramKeepsItsOwnFlowsCommand(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"flows", "flows ls", "flows export"} {
		hasRun := false
		own := program.Command{Name: name, Run: func(context.Context, program.CommandInvocation) error { hasRun = true; return nil }}
		operator{t: t, dir: t.TempDir(), program: program.Program{Name: "shop", Commands: []program.Command{own}}}.typed(exit.OK, name)
		require.True(t, hasRun, name)
	}
}
