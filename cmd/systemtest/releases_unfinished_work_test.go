package systemtest

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/systemtest/testdata/workshop"
	"holon/modules/runtime/deploy/release"
	"holon/modules/storage/steps"
	"holon/transport/runtime/testkit/testenv"
)

// unfinishedTask is work that a release leaves in testdata/workshop.
type unfinishedTask struct {
	kind, name string
	// before are the effects that the release has had, and after are those that the current program must add. TENANT stands for the
	// task's tenant.
	before, after       []string
	runBefore, runAfter steps.Status
	// needsAction is true if the work must wait for a request or an operator.
	needsAction bool
}

var tasksSince05 = []unfinishedTask{
	{"run", "sleeping", []string{"reserve"}, []string{"ship book"}, steps.Waiting, steps.Done, false},
	{"run", "mid-step", []string{"reserve", "begin charge"}, []string{"end charge", "ship book"}, steps.Running, steps.Done, false},
	{"run", "retrying", []string{"reserve"}, []string{"charge", "ship book"}, steps.Waiting, steps.Done, false},
	{"run", "undoing", []string{"reserve", "begin refund"}, []string{"end refund", "release"}, steps.Undoing, steps.Undone, false},
	{"run", "overdue", []string{"reserve"}, []string{"release"}, steps.Waiting, steps.Undone, false},
	{"run", "done", []string{"reserve", "ship book"}, nil, steps.Done, steps.Done, false},
	{"job", "claimed", []string{"begin first"}, []string{"end first", "second"}, "", "", false},
	{"job", "postponed", nil, []string{"first", "second"}, "", "", false},
	{"timer", "due", nil, []string{"fire"}, "", "", false},
	{"timer", "distant", nil, []string{"fire"}, "", "", true},
	{"run", "awaiting", []string{"reserve"}, []string{"ship approved book"}, steps.Waiting, steps.Done, true},
	{"run", "parked", []string{"reserve"}, []string{"charge", "ship book"}, steps.Parked, steps.Done, true},
	{"signal", "signalled", nil, []string{"reserve", "ship approved book"}, "", steps.Done, true},
}

// tasksSince06 have replies that another module has stored, and runs with pages.
var tasksSince06 = []unfinishedTask{
	{"job", "paying-job", []string{oldReceipt}, []string{oldReceipt, "second"}, "", "", false},
	{"run", "paying-step", []string{"reserve", oldReceipt}, []string{oldReceipt, "ship book"}, steps.Waiting, steps.Done, false},
	{"run", "long", packedParcels(), []string{"ship approved 19000 g"}, steps.Waiting, steps.Done, false},
	{"run", "long-overdue", packedParcels(), unpackedParcels(), steps.Waiting, steps.Undone, false},
}

const oldReceipt = "old receipt of TENANT"

func packedParcels() []string {
	effects := []string{"reserve"}
	for parcel := range workshop.Parcels {
		effects = append(effects, fmt.Sprint("pack ", parcel))
	}
	return effects
}

func unpackedParcels() (effects []string) {
	for parcel := workshop.Parcels - 1; parcel >= 0; parcel-- {
		effects = append(effects, fmt.Sprint("unpack ", parcel))
	}
	return append(effects, "release")
}

// workshopData is a set of fixtures that a release has recorded on both engines.
type workshopData struct {
	release string
	// hasTenants is true if the program declares its tenants.
	hasTenants bool
}

func workshopDataOf(release string) []workshopData {
	switch release {
	case "0.1", "0.2", "0.3", "0.4": // these had no flows and no context values
		return nil
	case "0.5":
		return []workshopData{{release, false}}
	}
	return []workshopData{{release, false}, {release, true}}
}

func (d workshopData) name() string {
	if d.hasTenants {
		return "tenants"
	}
	return "work"
}

func (d workshopData) file(name string) string {
	return filepath.Join(releaseFolder(d.release), d.name(), name)
}

func (d workshopData) hasBank() bool { return d.release != "0.5" }

func (d workshopData) tasks() []unfinishedTask {
	if d.release == "0.5" {
		return tasksSince05
	}
	return slices.Concat(tasksSince05, tasksSince06)
}

// tenants returns the tenants that each have all tasks, with the same keys. Without the declaration, there is one without a name.
func (d workshopData) tenants() []workshopTenant {
	if d.hasTenants {
		return []workshopTenant{"north", "south"}
	}
	return []workshopTenant{""}
}

func (d workshopData) program(path string, env ...string) nodetest.Program {
	if d.hasTenants {
		env = append(env, workshop.TenantsVariable+"=1")
	}
	return nodetest.Program{Path: path, Env: env}
}

// workshopTenant is a declared tenant, or empty.
type workshopTenant string

// valueFor returns the context value "tenant" of a task. Without the declaration, it is the task's name.
func (w workshopTenant) valueFor(task string) string {
	if w == "" {
		return task
	}
	return string(w)
}

// replyKey returns a task's key in workRecord.Replies.
func (w workshopTenant) replyKey(task string) string {
	if w == "" {
		return task
	}
	return string(w) + "/" + task
}

// command returns a command line that concerns only this tenant.
func (w workshopTenant) command(args ...string) []string {
	if w == "" {
		return args
	}
	return append(args, "--tenant", string(w))
}

// workRecord describes the data that a release has left on one engine.
type workRecord struct {
	KilledAt time.Time `json:"killed_at"`
	// Replies has the response to the request of each task.
	Replies map[string]json.RawMessage `json:"replies"`
}

// TestKeptReleasesFinishTheirWork starts the current program on the data of a node that was killed in the middle of its work. Each run,
// job, timer and staged event must finish once, with its context values, and each repeated request must get its stored reply.
func TestKeptReleasesFinishTheirWork(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for release := range releaseCommits {
		for _, d := range workshopDataOf(release) {
			t.Run(release+"/"+d.name()+"/SQLite", func(t *testing.T) {
				t.Parallel()
				var k workRecord
				readRecord(t, d.file("answers.json"), &k)
				dir := unpackArchive(t, d.file("files.tar.gz"))
				d.shiftTimes(t, k, func(module string) moduleData {
					return openModuleData(t, "sqlite", filepath.Join(dir, module+".db"), module)
				})
				d.requireWorkFinishes(t, k, dir)
			})
			t.Run(release+"/"+d.name()+"/PostgreSQL", func(t *testing.T) {
				t.Parallel()
				var k workRecord
				readRecord(t, d.file("database.json"), &k)
				database := loadDump(t, d.file("database.sql"))
				d.shiftTimes(t, k, func(module string) moduleData { return openModuleData(t, "pgx", database, module) })
				client := d.requireWorkFinishes(t, k, t.TempDir(), "--database", database)
				for _, tenant := range d.tenants() {
					client.awaitTask(tenant, "staged", "", []string{"first", "second"})
				}
			})
		}
	}
}

// requireWorkFinishes starts a node on the data, and returns its client when all events are delivered.
func (d workshopData) requireWorkFinishes(t *testing.T, k workRecord, dir string, args ...string) *apiClient {
	t.Helper()
	require.Empty(t, checkWorkshop(t, d.program("holon-workshop"), dir, args).Findings)
	findings := checkWorkshop(t, d.program("holon-workshop", workshop.NoTimerHandlerVariable+"=1"), dir, args).Findings
	require.Len(t, findings, 1, "the recorded declarations must show that a handler is gone")
	require.Contains(t, findings[0].Name, "task.due")
	require.True(t, findings[0].Fails())

	node := startProgram(t, d.program("holon-workshop"), dir, args...)
	client := &apiClient{t: t, url: node.URL}
	for _, tenant := range d.tenants() { // the actions for one tenant must leave the work of the next waiting
		for _, task := range d.tasks() {
			reply := client.beginTask(200, task.kind, task.name, tenant.valueFor(task.name))
			require.JSONEq(t, string(k.Replies[tenant.replyKey(task.name)]), string(reply.body), task.name)
			if task.needsAction {
				client.awaitTask(tenant, task.name, task.runBefore, task.before)
			} else {
				client.awaitTask(tenant, task.name, task.runAfter, slices.Concat(task.before, task.after))
			}
		}
		require.Equal(t, "idempotency_key_reused", client.beginTask(422, "job", "due", tenant.valueFor("due")).field(t, "code"))
		if d.hasBank() {
			client.requirePaymentIsStored(tenant.valueFor("payment"))
		}
		releaseWaitingTasks(node, client, tenant)
		node.AwaitEventsDelivered()
	}
	node.AwaitOutputMatch(`a job starts again.*task\.queued`) // only the release's claim shows that the job was running
	if !d.hasTenants {
		require.Equal(t, "idempotency_key_reused", client.beginTask(422, "timer", "due", "another tenant").field(t, "code"))
	}

	for range 2 { // the second round finds an effect that a late delivery has doubled
		for _, tenant := range d.tenants() {
			for _, task := range d.tasks() {
				client.awaitTask(tenant, task.name, task.runAfter, slices.Concat(task.before, task.after))
			}
		}
		node.AwaitEventsDelivered()
	}
	require.Empty(t, node.readScheduledWork().Timers.Items)
	return client
}

// releaseWaitingTasks does what a tenant's tasks with needsAction wait for.
func releaseWaitingTasks(node *process, client *apiClient, tenant workshopTenant) {
	node.RunCommand(tenant.command("events", "due", "task.due", "distant", "--now")...)
	node.RunCommand(tenant.command("flows", "resume", "task.fulfil", "parked")...)
	// Without the declaration, this request has no values, so that the steps can only have those of the run.
	client.expect(200, "POST", "/tasks/awaiting?kind=signal", "", "X-Tenant", string(tenant))
	client.expect(200, "POST", "/tasks/signalled?kind=run", "", "X-Tenant", tenant.valueFor("signalled"))
	client.expect(200, "POST", "/tasks/done?kind=run", "", "X-Tenant", tenant.valueFor("done")) // its key is still taken
}

// checkWorkshop runs the command check, and returns the changes that it has found.
func checkWorkshop(t *testing.T, program nodetest.Program, dir string, args []string) (report release.Report) {
	t.Helper()
	var log lockedBuffer
	command := program.Command(append([]string{"check", "-o", "json", "--config", "none", "--data-dir", dir}, args...)...)
	command.Stderr = &log
	out, err := command.Output() // it fails if it finds an unsafe change
	require.NoError(t, json.Unmarshal(out, &report), "%v: %s", err, &log)
	all := report.Findings
	report.Findings = nil
	for _, f := range all {
		appliesRules := f.Level == release.Handled && strings.Contains(f.Change, "PostgreSQL's rules")
		if f.Level != release.Unchecked && !appliesRules { // the program has no modules.NeedsValues
			report.Findings = append(report.Findings, f)
		}
	}
	return report
}

// beginTask asks for work, with the task's name as the idempotency key.
func (p *apiClient) beginTask(code int, kind, name, tenant string) apiResponse {
	p.t.Helper()
	return p.expect(code, "POST", "/tasks/"+name+"?kind="+kind, "", "Idempotency-Key", name, "X-Tenant", tenant)
}

// payAs sends a payment of a signed-in user. All payments have the same idempotency key.
func (p *apiClient) payAs(code int, user, tenant string, cents int) apiResponse {
	p.t.Helper()
	return p.expect(code, "POST", "/payments", fmt.Sprintf(`{"cents":%d}`, cents), "Idempotency-Key", "payment", "X-User", user, "X-Tenant", tenant)
}

// requirePaymentIsStored requires that the release's reply to ada goes to her repeat, and to no other request.
func (p *apiClient) requirePaymentIsStored(tenant string) {
	p.t.Helper()
	require.JSONEq(p.t, `"old receipt of `+tenant+`"`, string(p.payAs(200, "ada", tenant, 700).body))
	require.Equal(p.t, "idempotency_key_reused", p.payAs(422, "ada", tenant, 701).field(p.t, "code"))
	require.JSONEq(p.t, `"new receipt of `+tenant+`"`, string(p.payAs(200, "bob", tenant, 700).body))
}

// awaitTask waits until a task's run has a status, and the task has exactly these effects, each with the task's context values.
func (p *apiClient) awaitTask(tenant workshopTenant, name string, run steps.Status, effects []string) {
	p.t.Helper()
	value := tenant.valueFor(name)
	want := workshop.Progress{Run: run, Effects: []string{}}
	for _, text := range effects {
		want.Effects = append(want.Effects, fmt.Sprintf("%s for %s in %s", strings.ReplaceAll(text, "TENANT", value), value, workshop.Locale))
	}
	for began := time.Now(); ; <-time.After(20 * time.Millisecond) {
		var got workshop.Progress
		require.NoError(p.t, json.Unmarshal(p.expect(200, "GET", "/tasks/"+name, "", "X-Tenant", value).body, &got))
		if got.Run == run && len(got.Effects) >= len(effects) || time.Since(began) > time.Minute {
			require.Equal(p.t, want, got, name)
			return
		}
	}
}
