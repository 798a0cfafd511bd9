package org_test

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/org"
	"holon/modules/org/orgfx"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/status"
)

func TestPortable(t *testing.T) {
	t.Parallel()
	modulestest.Portable(t, orgfx.Module(), userfx.Module())
}

func TestMembers(t *testing.T) {
	onBothEngines(t, func(t *testing.T, c *clinic) {
		ada := c.NewOrg(t, "ada@example.com")
		bo := c.Join(t, ada.Org, "bo@example.com", "nurse")
		elsewhere := c.NewOrg(t, "bo@example.com", "clerk")
		require.ElementsMatch(t, []org.Org{
			{ID: ada.Org, Name: "Example", Roles: []string{"nurse"}, Hosts: []string{}},
			{ID: elsewhere.Org, Name: "Example", Roles: []string{"clerk", "owner"}, Hosts: []string{}},
		}, decode[org.List[org.Org]](t, c.send(t, bo, "GET /orgs"), 200).Items)

		first := decode[contract.Page[org.Member]](t, c.send(t, bo, "GET /orgs/{org}/members?limit=1"), 200)
		require.Equal(t, []org.Member{{User: ada.User, Name: "Ada", Email: "ada@example.com", Roles: []string{"owner"}}}, first.Items)
		second := decode[contract.Page[org.Member]](t, c.send(t, bo, "GET /orgs/{org}/members?cursor="+first.NextCursor), 200)
		require.Equal(t, []org.Member{{User: bo.User, Name: "Ada", Email: "bo@example.com", Roles: []string{"nurse"}}}, second.Items)

		c.send(t, ada, "PUT /orgs/{org}/members/"+bo.User+"/roles", roles("surgeon")).Problem(t, 422, "unknown_role")
		c.send(t, elsewhere, "PUT /orgs/{org}/members/"+ada.User+"/roles", roles()).Problem(t, 404, "member_not_found")
		c.send(t, ada, "PUT /orgs/{org}/members/"+ada.User+"/roles", roles("admin")).Problem(t, 409, "last_owner")
		c.send(t, ada, "DELETE /orgs/{org}/members/"+ada.User).Problem(t, 409, "last_owner")
		c.send(t, ada, "POST /orgs/{org}/ownership", object{"user": ada.User}).Problem(t, 422, "invalid")
		_, err := c.operators().DropMember(t.Context(), org.PersonRequest{Org: ada.Org, Person: ada.User})
		modulestest.Refused(t, err, status.Conflict, "last_owner")

		c.send(t, bo, "GET /orgs/{org}/visits").OK(t, 200, "org", "member")
		requireDone(t, c.send(t, ada, "PUT /orgs/{org}/members/"+bo.User+"/roles", roles("clerk", "clerk")))
		c.send(t, bo, "GET /orgs/{org}/visits").Problem(t, 403, "missing_role")
		requireDone(t, c.send(t, ada, "POST /orgs/{org}/ownership", object{"user": bo.User}))
		require.Equal(t, map[string]string{ada.User: "admin", bo.User: "clerk owner"}, c.rolesByUser(t, ada.Org))
		requireDone(t, c.send(t, ada, "DELETE /orgs/{org}/members/"+ada.User))
		require.Equal(t, "North", decode[org.Org](t, c.send(t, bo, "PATCH /orgs/{org}", object{"name": "North"}), 200).Name)
		require.Equal(t, "Example", decode[org.Org](t, c.send(t, elsewhere, "GET /orgs/{org}"), 200).Name)

		c.AwaitEvents(t)
		in := ada.Org + " "
		require.ElementsMatch(t, []string{in + bo.User + " clerk", in + bo.User + " clerk owner", in + ada.User + " admin"},
			c.logged(org.RolesWereChanged))
		require.Contains(t, c.logged(org.MemberHasJoined), in+bo.User+" nurse")
		require.Equal(t, []string{in + ada.User}, c.logged(org.MemberHasLeft))
		require.Equal(t, []string{in + ada.Org}, c.logged(org.WasRenamed))
	})
}

func TestParallelRequestsKeepAnOwner(t *testing.T) {
	t.Parallel()
	c := startOnPostgres(t)
	owners := []modulestest.Member{c.NewOrg(t, "ada@example.com")}
	for i := range 3 {
		owners = append(owners, c.Join(t, owners[0].Org, fmt.Sprintf("owner%d@example.com", i), org.Owner))
	}
	for range 5 {
		statuses := inParallel(len(owners), func(i int) modulestest.Reply {
			if i%2 == 0 {
				return c.send(t, owners[i], "DELETE /orgs/{org}/members/"+owners[i].User)
			}
			return c.send(t, owners[i], "PUT /orgs/{org}/members/"+owners[i].User+"/roles", roles())
		})
		require.Equal(t, []int{204, 204, 204, 409}, statuses)
		require.Contains(t, slices.Collect(maps.Values(c.rolesByUser(t, owners[0].Org))), org.Owner)
		for _, m := range owners {
			_, err := c.operators().AddMember(t.Context(), org.PersonRequest{Org: m.Org, Person: m.User, Roles: []string{org.Owner}})
			require.NoError(t, err)
		}
	}
}

func TestChangeLog(t *testing.T) {
	onBothEngines(t, func(t *testing.T, c *clinic) {
		ada := c.NewOrg(t, "ada@example.com")
		directory := modulestest.Client[org.Directory](c.Node, "org", contract.Gateway)
		access, err := directory.FindAccess(t.Context(), org.AccessQuery{Org: ada.Org})
		require.NoError(t, err)
		created := make([]string, 16)
		statuses := inParallel(len(created), func(i int) modulestest.Reply {
			details, err := c.operators().CreateFor(t.Context(), org.CreateForRequest{Name: "Other", Owner: fmt.Sprint("idp|", i)})
			created[i] = details.ID
			return modulestest.Reply{Status: int(status.CodeOf(err))}
		})
		require.Equal(t, make([]int, len(created)), statuses, "changes of different organisations must not fail each other")
		changes, err := directory.ListChanges(t.Context(), access.Position)
		require.NoError(t, err)
		require.ElementsMatch(t, created, changes.Orgs)

		isLost := func(after org.Position) bool {
			changes, err := directory.ListChanges(t.Context(), after)
			require.NoError(t, err)
			return changes.IsLost
		}
		last := changes.Position
		require.False(t, isLost(last))
		require.True(t, isLost(org.Position{Seq: last.Seq, Mark: "before a restore"}))
		require.True(t, isLost(org.Position{Seq: last.Seq + 1, Mark: last.Mark}))
		c.exec(t, `INSERT INTO changes (seq, mark, org_id) VALUES (1000, 'mark', '')`)
		require.False(t, isLost(access.Position))
		c.Join(t, ada.Org, "bo@example.com")
		require.True(t, isLost(access.Position), "the log keeps 1000 changes")
	})
}

func TestCreate(t *testing.T) {
	onBothEngines(t, func(t *testing.T, c *clinic) {
		ada := c.signUp(t, "", "ada@example.com")
		create := func(key string) modulestest.Reply {
			return c.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/orgs", Token: ada.Token, Body: object{"name": "North"},
				Header: map[string]string{"Idempotency-Key": key}})
		}
		for _, name := range []string{" ", "two\nlines", "right\u202eto left"} {
			c.send(t, ada, "POST /orgs", object{"name": name}).Problem(t, 422, "invalid")
		}
		north := create("a").OK(t, 201, "id", "name", "roles", "hosts", "require_second_factor")
		require.Equal(t, north, decode[object](t, create("a"), 201))
		require.Equal(t, []int{201, 409, 409}, inParallel(3, func(i int) modulestest.Reply { return create(fmt.Sprint(i)) }))

		ada.Org = north["id"].(string)
		c.Join(t, ada.Org, "bo@example.com", org.Owner)
		requireDone(t, c.send(t, ada, "DELETE /orgs/{org}/members/"+ada.User))
		create("b").Problem(t, 429, "daily_limit")

		orgs := modulestest.Client[org.Service](c.Node, "org", contract.Gateway)
		_, err := orgs.Create(modulestest.As(t, "deleted"), org.CreateRequest{Name: "A"})
		modulestest.Refused(t, err, status.PermissionDenied, "no_account")
		require.NoError(t, errorOf(orgs.Create(modulestest.As(t, "idp|cy"), org.CreateRequest{Name: "A"})))
	}, settings(func(s *orgfx.Settings) { s.MaxPerUser = 2 }))
}

func TestModuleWithAGrant(t *testing.T) {
	t.Parallel()
	c := start(t, modulestest.InProcess)
	ada := c.NewOrg(t, "ada@example.com")
	want := []string{ada.Org}
	for range contract.MaxPageLimit {
		details, err := c.operators().CreateFor(t.Context(), org.CreateForRequest{Name: "Other", Owner: "idp|bo"})
		require.NoError(t, err)
		want = append(want, details.ID)
	}
	ids, err := org.AllIDs(modulestest.Client[org.Service](c.Node, "org", "visit"))(t.Context())
	require.NoError(t, err)
	require.ElementsMatch(t, want, ids)

	ctx, err := org.Current.With(t.Context(), ada.Org)
	require.NoError(t, err)
	members, err := modulestest.Client[org.Members](c.Node, "org", "visit").ListMembers(ctx, contract.PageRequest{})
	require.NoError(t, err)
	require.Equal(t, []org.Member{{User: ada.User, Name: "Ada", Email: "ada@example.com", Roles: []string{"owner"}}}, members.Items)
}

func TestNoRoutes(t *testing.T) {
	t.Parallel()
	orgs := orgfx.With(orgfx.Options{Roles: []string{"nurse"}, NoRoutes: true})
	visits := modules.New(contract.Contract{Module: "visit", Major: 1}, modules.Routes(addVisitRoutes))
	c := clinic{Node: modulestest.Start(t, modulestest.InProcess, []modules.Module{gatewayfx.Module(), userfx.Module(), orgs, visits})}
	ada := c.NewOrg(t, "ada@example.com", "nurse")
	require.Equal(t, http.StatusNotFound, c.send(t, ada, "GET /orgs").Status)
	require.Equal(t, place{Org: ada.Org, IsMember: true}, decode[place](t, c.send(t, ada, "GET /orgs/{org}/visits"), 200))
}

// The user module calls holon's org module if the program has it, but no other module of that name.
func TestProgramWithItsOwnModuleOrg(t *testing.T) {
	t.Parallel()
	own := modules.New(contract.Contract{Module: "org", Major: 1})
	c := clinic{Node: modulestest.Start(t, modulestest.Wire, []modules.Module{gatewayfx.Module(), userfx.Module(), own})}
	ada := c.signUp(t, "", "ada@example.com")
	requireDone(t, c.send(t, ada, "DELETE /users/"+ada.User))
}
