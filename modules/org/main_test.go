package org_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules"
	"holon/modules/erasure"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/org"
	"holon/modules/org/orgfx"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// clinic is a running program with the org module, and with a module "visit" that has routes for tenants and logs the org module's events.
type clinic struct {
	*modulestest.Node

	db     atomic.Pointer[sql.DB] // the org module's
	eraser atomic.Pointer[erasure.Eraser]
	// holdsErasure keeps an erasure from deleting the org module's rows.
	holdsErasure atomic.Bool

	mu     sync.Mutex
	events []string
}

// onBothEngines runs a test with a node for each module on SQLite, and with one node on PostgreSQL.
func onBothEngines(t *testing.T, test func(*testing.T, *clinic), options ...modulestest.Option) {
	t.Helper()
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		test(t, start(t, modulestest.Wire, options...))
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		test(t, startOnPostgres(t, options...))
	})
}

func startOnPostgres(t *testing.T, options ...modulestest.Option) *clinic {
	t.Helper()
	testenv.Slow(t)
	return start(t, modulestest.InProcess.OnPostgres(), options...)
}

func start(t *testing.T, mode modulestest.Mode, options ...modulestest.Option) *clinic {
	t.Helper()
	return startBehind(t, gatewayfx.Module(), mode, options...)
}

func startBehind(t *testing.T, gateway modules.Module, mode modulestest.Mode, options ...modulestest.Option) *clinic {
	t.Helper()
	c := &clinic{}
	orgs := orgfx.With(orgfx.Options{Roles: []string{"nurse", "clerk"}}).
		Grant(org.ListAll, "visit").Grant(org.ListMembers, "visit").
		With(modules.OnErase(c.holdErasure), modules.Run(func(db *sql.DB, eraser *erasure.Eraser) modules.Runner {
			c.db.Store(db)
			c.eraser.Store(eraser)
			return nil
		}))
	c.Node = modulestest.Start(t, mode, []modules.Module{gateway, userfx.Module(), orgs, c.visitModule()}, options...)
	return c
}

func (c *clinic) holdErasure(context.Context) error {
	if c.holdsErasure.Load() {
		return errors.New("the test holds the erasure")
	}
	return nil
}

func settings(change func(*orgfx.Settings)) modulestest.Option {
	return modulestest.Settings("org", change)
}

func (c *clinic) visitModule() modules.Module {
	m := modules.New(contract.Contract{Module: "visit", Major: 1}, modules.Routes(addVisitRoutes))
	for _, topic := range org.Contract.Topics {
		switch topic := topic.(type) {
		case contract.Topic[org.Changed]:
			m = m.With(modules.Job(topic, func(ctx context.Context, e org.Changed) error { return c.logEvent(ctx, topic.Name, e.ID) }))
		case contract.Topic[org.MemberChanged]:
			m = m.With(modules.Job(topic, func(ctx context.Context, e org.MemberChanged) error {
				return c.logEvent(ctx, topic.Name, strings.Join(append([]string{e.User}, e.Roles...), " "))
			}))
		}
	}
	return m
}

func (c *clinic) logEvent(ctx context.Context, topic, subject string) error {
	tenant, err := org.Current.Of(ctx)
	if err != nil {
		tenant = "none"
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, tenant+" "+topic+" "+subject)
	return nil
}

// logged returns the events of a topic so far, each as its tenant and its content.
func (c *clinic) logged(topic contract.AnyTopic) (found []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, line := range c.events {
		if tenant, content, ok := strings.Cut(line, " "+topic.Info().Name+" "); ok {
			found = append(found, tenant+" "+content)
		}
	}
	return found
}

// place is what a route of the module "visit" knows about its request.
type place struct {
	Org      string `json:"org"`
	IsMember bool   `json:"member"`
}

func addVisitRoutes(a *web.API) {
	describe := func(ctx context.Context, _ struct{}) (place, error) {
		id, err := org.Current.Of(ctx)
		return place{Org: id, IsMember: org.Current.IsMember(ctx)}, err
	}
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/orgs/{org}/visits", ID: "list-visits", Tenant: org.InPath("nurse")}, describe)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/orgs/{org}/hours", ID: "get-hours", Tenant: org.InPath(org.Anyone),
		Access: web.Public, Knows: true}, describe)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/portal", ID: "get-portal", Tenant: org.ByHost()}, describe)
	web.AddStream(a, web.Route{Method: http.MethodGet, Path: "/orgs/{org}/live", ID: "watch-visits", Tenant: org.InPath()}, "text/plain",
		func(context.Context, *struct{}) (func(*web.Stream), error) {
			return func(s *web.Stream) {
				_, err := fmt.Fprintln(s, "open")
				for err == nil {
					err = s.Wait(nil, time.Hour)
				}
			}, nil
		})
}

type object = map[string]any

// send sends a request such as "GET /orgs/{org}" as a member, in whose organisation. The body is optional.
func (c *clinic) send(t *testing.T, as modulestest.Member, line string, body ...object) modulestest.Reply {
	t.Helper()
	method, path, _ := strings.Cut(strings.Replace(line, "{org}", as.Org, 1), " ")
	r := modulestest.Request{Method: method, Path: path, Token: as.Token}
	if len(body) > 0 && body[0] != nil {
		r.Body = body[0]
	}
	return c.Do(t, r)
}

// decode requires a status, and returns the body.
func decode[T any](t *testing.T, r modulestest.Reply, status int) (body T) {
	t.Helper()
	require.Equal(t, status, r.Status, "%s", r.Body)
	require.NoError(t, json.Unmarshal(r.Body, &body))
	return body
}

func requireDone(t *testing.T, r modulestest.Reply) {
	t.Helper()
	require.Equal(t, http.StatusNoContent, r.Status, "%s", r.Body)
}

// signUp returns a user who is no member of the organisation.
func (c *clinic) signUp(t *testing.T, orgID, email string, roles ...string) modulestest.Member {
	t.Helper()
	id, token := c.SignUpAs(t, email, roles...)
	return modulestest.Member{Org: orgID, User: id, Token: token}
}

var linkPattern = regexp.MustCompile(`(?m)^http\S+#token=(\w+)$`)

// invite returns a new invitation, and the body that accepts it.
func (c *clinic) invite(t *testing.T, as modulestest.Member, email string, roles ...string) (org.Invitation, object) {
	t.Helper()
	invitation := decode[org.Invitation](t, c.send(t, as, "POST /orgs/{org}/invitations", object{"email": email, "roles": roles}), 201)
	c.AwaitEvents(t)
	mails := c.Mails(t)
	last := mails[len(mails)-1]
	require.Equal(t, []string{email}, last.To)
	require.Regexp(t, linkPattern, last.Text)
	return invitation, object{"token": linkPattern.FindStringSubmatch(last.Text)[1]}
}

// newKey returns a new key of the organisation, as a member whose User is the key's ID.
func (c *clinic) newKey(t *testing.T, as modulestest.Member, roles ...string) modulestest.Member {
	t.Helper()
	key := decode[org.NewKey](t, c.send(t, as, "POST /orgs/{org}/keys", object{"name": "lab", "roles": roles}), 201)
	return modulestest.Member{Org: as.Org, User: key.ID, Token: key.Text}
}

func (c *clinic) operators() org.Operators {
	return modulestest.Client[org.Operators](c.Node, "org", contract.Node)
}

// rolesByUser returns the members of an organisation, as an operator sees them.
func (c *clinic) rolesByUser(t *testing.T, orgID string) map[string]string {
	t.Helper()
	details, err := c.operators().Show(t.Context(), org.ShowRequest{Org: orgID})
	require.NoError(t, err)
	roles := make(map[string]string)
	for _, m := range details.Members {
		roles[m.User] = strings.Join(m.Roles, " ")
	}
	return roles
}

// exec runs a statement on the org module's rows of all organisations.
func (c *clinic) exec(t *testing.T, query string, args ...any) {
	t.Helper()
	_, err := c.db.Load().ExecContext(org.Current.All(t.Context()), query, args...)
	require.NoError(t, err)
}

// tablesWith returns those tables of the org module in which a text occurs.
func (c *clinic) tablesWith(t *testing.T, text string) []string {
	t.Helper()
	tables := strings.Fields("orgs members former_members invitations api_keys hosts changes deletions daily_counts")
	return slices.DeleteFunc(tables, func(table string) bool { return !strings.Contains(c.dump(t, table), text) })
}

func (c *clinic) dump(t *testing.T, table string) string {
	t.Helper()
	rows, err := c.db.Load().QueryContext(org.Current.All(t.Context()), "SELECT * FROM "+table)
	require.NoError(t, err)
	defer func() { require.NoError(t, rows.Close()) }()
	columns, err := rows.Columns()
	require.NoError(t, err)
	var all strings.Builder
	for rows.Next() {
		values := make([]any, len(columns))
		for i := range values {
			values[i] = new(sql.NullString)
		}
		require.NoError(t, rows.Scan(values...))
		for _, v := range values {
			all.WriteString(v.(*sql.NullString).String + "\n")
		}
	}
	require.NoError(t, rows.Err())
	return all.String()
}

// inParallel runs n requests at once, and returns their statuses, sorted.
func inParallel(n int, request func(i int) modulestest.Reply) []int {
	statuses := make([]int, n)
	var requests sync.WaitGroup
	for i := range n {
		requests.Go(func() { statuses[i] = request(i).Status })
	}
	requests.Wait()
	slices.Sort(statuses)
	return statuses
}

// eventually waits for a condition that a gateway's poll or a job brings about.
func eventually(t *testing.T, isMet func() bool) {
	t.Helper()
	require.Eventually(t, isMet, time.Minute, 20*time.Millisecond)
}
