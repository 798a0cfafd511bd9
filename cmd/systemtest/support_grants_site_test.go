//go:build linux

package systemtest

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/deploy/release"
)

const grantsWebhookKey = "the key of the inlet and the outlet"

// grantsSite is one installation of the example product, on which releases follow each other.
type grantsSite struct {
	t      *testing.T
	engine string
	// dir has the data dir, and the files that the test shares with the program.
	dir string
	// flags tell a node and check where the data is.
	flags []string
	// superuserURL is the address at which the test reads all rows of a PostgreSQL database.
	superuserURL string
	// partnerURL is where the outlet sends its events. partnerLog has a line for each event that was accepted there.
	partnerURL string
	partnerLog lockedBuffer

	// node is the node that was started last, even if it has refused. release is the last release that has started.
	node    *nodetest.Node
	release grantsRelease

	// foundation is the ID of the organisation in which all work is done.
	foundation       string
	applicant, staff apiClient
	// draftReply is the first reply to the request that the applicant repeats.
	draftReply string
}

// grantsRelease is a change that is ready to run on a site.
type grantsRelease struct {
	grantsChange
	program nodetest.Program
}

func newGrantsSite(t *testing.T, engine string) *grantsSite {
	t.Helper()
	// A stopping node would wait a second for an idle connection.
	client := apiClient{t: t, client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
	g := &grantsSite{t: t, engine: engine, dir: t.TempDir(), applicant: client, staff: client}
	g.flags = []string{"--config", "none", "--data-dir", g.path("data")}
	writeWithFolders(t, g.path("secret"), "whsec_"+base64.StdEncoding.EncodeToString([]byte(grantsWebhookKey)))
	writeWithFolders(t, g.path("effects"), "")
	partner := httptest.NewServer(http.HandlerFunc(g.servePartner))
	t.Cleanup(partner.Close)
	g.partnerURL = partner.URL
	return g
}

func (g *grantsSite) path(name string) string { return filepath.Join(g.dir, name) }

// prepareRelease writes the migrations of a release, and gives it its settings.
func (g *grantsSite) prepareRelease(version, binary string, c grantsChange) grantsRelease {
	writeGrantsMigrations(g.t, g.path(version), g.engine, c)
	c.inlet = cmp.Or(c.inlet, "referees")
	c.applicationModule = cmp.Or(c.applicationModule, "application")
	inlet := "HOLON_INLETS_" + strings.ToUpper(c.inlet)
	outlet := "HOLON_OUTLETS_" + strings.ToUpper(cmp.Or(c.outlet, "partner"))
	return grantsRelease{c, nodetest.Program{Path: binary, Env: []string{
		"GRANTS_DIR=" + g.dir,
		"GRANTS_VERSION=" + version,
		"GRANTS_VARIANT=" + c.variant,
		"HOLON_DELIVERY_RETRY=100ms,200ms,400ms",
		inlet + "_TOPIC=" + c.applicationModule + ".referred",
		inlet + "_WEBHOOK_SECRET_FILE=" + g.path("secret"),
		outlet + "_TOPICS=" + c.applicationModule + ".decided",
		outlet + "_WEBHOOK_URL=" + g.partnerURL,
		outlet + "_WEBHOOK_SECRET_FILE=" + g.path("secret"),
	}}}
}

// install starts the first release on empty data. On PostgreSQL, db init makes the database and its role, and an index is made by hand.
// admin is the address of the server's superuser.
func (g *grantsSite) install(first grantsRelease, admin string) {
	if g.engine == grantsOnSQLite {
		require.True(g.t, g.start(first), "the first release does not start")
		return
	}
	address, err := url.Parse(admin)
	require.NoError(g.t, err)
	name := "grants_" + strings.ToLower(rand.Text())
	address.Path = name
	g.superuserURL = address.String()
	address.User = url.User(name)
	first.program.Run(g.t, "db", "init", address.String(), "--admin", admin)
	adminDB := openDatabase(g.t, admin)
	g.t.Cleanup(func() {
		_, err := adminDB.ExecContext(context.Background(), "DROP DATABASE "+name+" WITH (FORCE)")
		require.NoError(g.t, err)
	})

	g.flags = append(g.flags, "--database", address.String())
	require.True(g.t, g.start(first), "the first release does not start")
	runSQL(g.t, address.String(), `CREATE INDEX made_by_hand ON budget.donors (city)`)
	visible := queryValue[int](g.t, openDatabase(g.t, address.String()), `SELECT count(*) FROM budget.pledges`)
	require.Zero(g.t, visible, "the policy must bind the node's role")
}

// start runs a release, and returns false if its node exits instead of becoming ready. A failed test logs the output of each node.
func (g *grantsSite) start(r grantsRelease) bool {
	g.t.Helper()
	g.node = r.program.StartWithoutWaiting(g.t, g.path("data"), g.flags...)
	g.await("the node starts or exits", func() bool { return !g.node.Running() || g.node.CountInOutput("node ready") > 0 })
	if !g.node.Running() {
		return false
	}
	g.node.AwaitStarted()
	g.release = r
	g.applicant.url = g.node.URL
	g.staff.url = g.node.URL
	return true
}

// requireRefusal checks that the node has exited because of the change, and for no other reason.
func (g *grantsSite) requireRefusal(r grantsRelease) {
	g.t.Helper()
	output := g.node.FinalOutput()
	if r.migrationError != "" && strings.Contains(output, r.migrationError) {
		require.NotZero(g.t, g.node.Wait())
		return
	}
	require.Equal(g.t, exit.Corrupt, g.node.Wait(), "the exit code of the refusal")
	isNamed := func(finding string) bool { return strings.Contains(output, finding) }
	require.True(g.t, slices.ContainsFunc(strings.Fields(r.unsafe), isNamed), "the refusal names none of %q", r.unsafe)
}

// check runs the release's check beside the running node. The test goes on after a wrong verdict, to show what the start does.
func (g *grantsSite) check(r grantsRelease) {
	g.t.Helper()
	var stderr strings.Builder
	command := r.program.Command(append([]string{"check", "-o", "json"}, g.flags...)...)
	command.Stderr = &stderr
	out, _ := command.Output() // the exit code is checked below
	g.t.Cleanup(func() {
		if g.t.Failed() {
			g.t.Logf("check has printed:\n%s%s", out, &stderr)
		}
	})
	var report release.Report
	require.NoError(g.t, json.Unmarshal(out, &report), "check has printed no report")
	var unsafe []string
	for _, f := range report.Findings {
		if f.Fails() {
			unsafe = append(unsafe, f.Name)
		}
	}
	slices.Sort(unsafe)
	want := slices.Sorted(strings.FieldsSeq(r.unsafe))
	if !slices.Equal(want, unsafe) {
		g.t.Errorf("check fails for %q, but must fail for %q", unsafe, want)
	}
	require.Equal(g.t, min(len(unsafe), 1), command.ProcessState.ExitCode(), "the exit code of check")
}

// requireRows checks the tables that releases migrate or hand over. It stops the node.
func (g *grantsSite) requireRows() {
	require.Equal(g.t, "12", string(g.staff.expect(200, "GET", "/receipts/", "").body), "the sum of the receipts")
	g.node.Stop()
	db, schema := g.openBudget()
	require.Equal(g.t, 2, queryValue[int](g.t, db, `SELECT count(*) FROM `+schema+`.donors`), "the number of donors")
	pledged := queryValue[int](g.t, db, `SELECT coalesce(sum(cents), 0) FROM `+schema+`.pledges`)
	require.Equal(g.t, 30+g.release.addedToPledges, pledged, "the sum of both tenants' pledges")
	if g.engine == grantsOnPostgres {
		const isForced = `SELECT relrowsecurity AND relforcerowsecurity FROM pg_class WHERE oid = 'budget.pledges'::regclass`
		require.True(g.t, queryValue[bool](g.t, db, isForced), "the policy is no longer forced")
		require.Equal(g.t, 1, queryValue[int](g.t, db, `SELECT count(*) FROM public.fund_names`), "the rows of the view")
	}
}

func (g *grantsSite) openBudget() (db *sql.DB, schema string) {
	if g.engine == grantsOnPostgres {
		return openDatabase(g.t, g.superuserURL), "budget"
	}
	db, err := sql.Open("sqlite", g.path("data/budget.db"))
	require.NoError(g.t, err)
	g.t.Cleanup(func() { require.NoError(g.t, db.Close()) })
	return db, "main"
}

// await polls in the test's goroutine, so the condition may fail the test.
func (g *grantsSite) await(what string, condition func() bool) {
	g.t.Helper()
	deadline := time.Now().Add(time.Minute)
	pace := time.Tick(20 * time.Millisecond)
	for !condition() {
		require.True(g.t, time.Now().Before(deadline), "timed out before %s", what)
		<-pace
	}
}
