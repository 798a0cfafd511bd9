package org_test

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/org"
	"holon/modules/org/orgfx"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// The columns of accessTable. "plain" is a member without a role, "foreign" the owner of another organisation, and "root" an admin of the
// program. The organisation's key has the role nurse. The personal key belongs to an owner who is also a nurse.
const callers = "owner admin nurse plain former foreign outsider root anonymous key foreignKey personalKey"

// accessTable has a status for each route and caller. A request that succeeds with a change gets new rows to work on.
var accessTable = []struct {
	statuses string
	request  string
	body     object
}{
	{"200 200 200 200 200 200 200 200 401 401 401 200", "GET /orgs", nil},
	{"201 201 201 201 201 201 201 201 401 401 401 403", "POST /orgs", object{"name": "New"}},
	{"200 200 200 200 404 404 404 404 401 200 404 200", "GET /orgs/{org}", nil},
	{"200 200 403 403 404 404 404 404 401 403 404 403", "PATCH /orgs/{org}", object{"name": "Renamed"}},
	{"404 404 404 404 404 404 404 404 401 401 401 404", "GET /orgs/{org}/erasure", nil},
	{"200 200 200 200 404 404 404 404 401 200 404 200", "GET /orgs/{org}/members", nil},
	{"204 204 403 403 404 404 404 404 401 403 404 403", "PUT /orgs/{org}/members/{member}/roles", roles("clerk")},
	{"204 204 403 403 404 404 404 404 401 403 404 403", "PUT /orgs/{org}/members/{member}/roles", roles("admin")},
	{"204 403 403 403 404 404 404 404 401 403 404 403", "PUT /orgs/{org}/members/{member}/roles", roles("owner")},
	{"204 403 403 403 404 404 404 404 401 403 404 403", "PUT /orgs/{org}/members/{coowner}/roles", roles("admin")},
	{"204 204 403 403 404 404 404 404 401 403 404 403", "DELETE /orgs/{org}/members/{member}", nil},
	{"204 403 403 403 404 404 404 404 401 403 404 403", "DELETE /orgs/{org}/members/{coowner}", nil},
	{"204 204 204 204 404 404 404 404 401 403 404 403", "DELETE /orgs/{org}/members/{self}", nil},
	{"204 403 403 403 404 404 404 404 401 403 404 403", "POST /orgs/{org}/ownership", object{"user": "idp|member"}},
	{"201 201 403 403 404 404 404 404 401 403 404 403", "POST /orgs/{org}/invitations", invitee("admin")},
	{"201 403 403 403 404 404 404 404 401 403 404 403", "POST /orgs/{org}/invitations", invitee("owner")},
	{"200 200 403 403 404 404 404 404 401 403 404 403", "GET /orgs/{org}/invitations", nil},
	{"204 204 403 403 404 404 404 404 401 403 404 403", "DELETE /orgs/{org}/invitations/{invitation}", nil},
	{"422 422 422 422 422 422 422 422 422 422 422 422", "POST /invitations/check", object{"token": "unknown"}},
	{"422 422 422 422 422 422 422 422 401 401 401 403", "POST /invitations/accept", object{"token": "unknown"}},
	{"200 200 200 200 200 200 200 200 200 200 200 200", "GET /invitations/accept", nil},
	{"201 201 403 403 404 404 404 404 401 403 404 403", "POST /orgs/{org}/keys", object{"name": "lab"}},
	{"200 200 403 403 404 404 404 404 401 403 404 403", "GET /orgs/{org}/keys", nil},
	{"204 204 403 403 404 404 404 404 401 403 404 403", "DELETE /orgs/{org}/keys/{key}", nil},
	{"403 403 200 403 404 404 404 404 401 200 404 200", "GET /orgs/{org}/visits", nil},
	{"200 200 200 200 200 200 200 200 200 200 404 200", "GET /orgs/{org}/hours", nil},
	{"202 403 403 403 404 404 404 404 401 403 404 403", "DELETE /orgs/{org}", nil},
}

func roles(names ...string) object { return object{"roles": append([]string{}, names...)} }

func invitee(role string) object { return object{"email": "new@example.com", "roles": []string{role}} }

// cast is an organisation with all callers of accessTable.
type cast struct {
	*clinic
	org      string
	byColumn map[string]modulestest.Member
	// steward is an owner whom no request of the table changes.
	steward modulestest.Member
}

func newCast(t *testing.T, c *clinic) cast {
	t.Helper()
	steward := c.NewOrg(t, "steward@example.com", "nurse")
	foreign := c.NewOrg(t, "foreign@example.com", "nurse")
	personal, err := modulestest.Client[user.Service](c.Node, "user", contract.Node).CreateAPIKey(t.Context(),
		user.CreateAPIKeyRequest{Email: "steward@example.com", Name: "script", Scopes: []string{contract.ScopeAll}})
	require.NoError(t, err)
	all := map[string]modulestest.Member{
		"owner":       c.Join(t, steward.Org, "owner@example.com", org.Owner),
		"admin":       c.Join(t, steward.Org, "admin@example.com", org.Admin),
		"nurse":       c.Join(t, steward.Org, "nurse@example.com", "nurse"),
		"plain":       c.Join(t, steward.Org, "plain@example.com"),
		"former":      c.Join(t, steward.Org, "former@example.com", org.Owner, "nurse"),
		"foreign":     foreign,
		"outsider":    c.signUp(t, "", "outsider@example.com"),
		"root":        c.signUp(t, "", "root@example.com", contract.RoleAdmin),
		"anonymous":   {User: "nobody"},
		"key":         c.newKey(t, steward, "nurse"),
		"foreignKey":  c.newKey(t, foreign, "nurse"),
		"personalKey": {User: steward.User, Token: string(personal.Text)},
	}
	requireDone(t, c.send(t, steward, "DELETE /orgs/{org}/members/"+all["former"].User))
	return cast{clinic: c, org: steward.Org, byColumn: all, steward: steward}
}

// restore gives the members the roles with which they began, and returns what fills the placeholders of a request.
func (c cast) restore(t *testing.T, request string) []string {
	t.Helper()
	want := map[string]string{"idp|member": "", "idp|coowner": org.Owner, c.byColumn["owner"].User: org.Owner,
		c.byColumn["admin"].User: org.Admin, c.byColumn["nurse"].User: "nurse", c.byColumn["plain"].User: ""}
	for person, role := range want {
		_, err := c.operators().AddMember(t.Context(), org.PersonRequest{Org: c.org, Person: person})
		require.NoError(t, err)
		path := "PUT /orgs/{org}/members/" + strings.Replace(person, "|", "%7C", 1) + "/roles"
		requireDone(t, c.send(t, c.steward, path, roles(strings.Fields(role)...)))
	}
	pairs := []string{"{member}", "idp%7Cmember", "{coowner}", "idp%7Ccoowner"}
	if strings.Contains(request, "{invitation}") {
		invitation, _ := c.invite(t, c.steward, "new@example.com")
		pairs = append(pairs, "{invitation}", invitation.ID)
	}
	if strings.Contains(request, "{key}") {
		pairs = append(pairs, "{key}", c.newKey(t, c.steward).User)
	}
	return pairs
}

func TestWhoMayDoWhat(t *testing.T) {
	onBothEngines(t, func(t *testing.T, n *clinic) {
		c := newCast(t, n)
		columns := strings.Fields(callers)
		for _, row := range accessTable {
			pairs := c.restore(t, row.request)
			statuses := strings.Fields(row.statuses)
			for i := len(columns) - 1; i >= 0; i-- { // the owner comes last, because nothing works after the deletion
				caller := c.byColumn[columns[i]]
				caller.Org = c.org
				request := strings.NewReplacer(append(pairs, "{self}", caller.User)...).Replace(row.request)
				reply := c.send(t, caller, request, row.body)
				require.Equal(t, statuses[i], strconv.Itoa(reply.Status), "%s %v as %s: %s", row.request, row.body, columns[i], reply.Body)
				if reply.Status == http.StatusNotFound || reply.Status == http.StatusUnauthorized {
					caller.Org = uuid.NewV4().String()
					requireSameProblem(t, reply, c.send(t, caller, request, row.body))
				}
				if reply.Status == http.StatusNoContent {
					pairs = c.restore(t, row.request)
				}
			}
		}
		for _, route := range c.API.Routes() {
			if route.Module == "org" {
				require.True(t, isInAccessTable(route.Method+" "+route.Path), "add %s to accessTable", route.ID)
			}
		}
	})
}

func isInAccessTable(route string) bool {
	placeholders := strings.NewReplacer("{member}", "{user}", "{invitation}", "{id}", "{key}", "{id}")
	for _, row := range accessTable {
		if placeholders.Replace(row.request) == route {
			return true
		}
	}
	return false
}

// requireSameProblem requires that two responses differ only in their IDs.
func requireSameProblem(t *testing.T, a, b modulestest.Reply) {
	t.Helper()
	problems := []object{decode[object](t, a, a.Status), decode[object](t, b, a.Status)}
	for i, reply := range []modulestest.Reply{a, b} {
		delete(problems[i], "trace_id")
		reply.Header.Del("X-Request-Id")
	}
	require.Equal(t, problems[0], problems[1])
	require.Equal(t, a.Header, b.Header)
}

// A gateway may admit a request by roles that the caller has just lost.
func TestMethodsReadTheRolesAgain(t *testing.T) {
	t.Parallel()
	c := start(t, modulestest.Strict)
	ada := c.NewOrg(t, "ada@example.com")
	bo := c.Join(t, ada.Org, "bo@example.com", "nurse")
	type all interface {
		org.Service
		org.Members
		org.Invitations
		org.Keys
	}
	s := modulestest.Client[org.Service](c.Node, "org", contract.Gateway).(all)
	for person, want := range map[string]status.Code{bo.User: status.PermissionDenied, "outsider": status.NotFound} {
		ctx := modulestest.AsMember(t, org.Current, ada.Org, person, org.Owner, org.Admin)
		for method, err := range map[string]error{
			"Update":            errorOf(s.Update(ctx, org.UpdateRequest{Name: new("Mine")})),
			"Delete":            errorOf(s.Delete(ctx, struct{}{})),
			"SetRoles":          errorOf(s.SetRoles(ctx, org.SetRolesRequest{User: bo.User, Roles: []string{org.Admin}})),
			"RemoveMember":      errorOf(s.RemoveMember(ctx, org.RemoveMemberRequest{User: ada.User})),
			"TransferOwnership": errorOf(s.TransferOwnership(ctx, org.TransferRequest{User: bo.User})),
			"Invite":            errorOf(s.Invite(ctx, org.InviteRequest{Email: "cy@example.com"})),
			"ListInvitations":   errorOf(s.ListInvitations(ctx, struct{}{})),
			"RevokeInvitation":  errorOf(s.RevokeInvitation(ctx, org.ItemRef{ID: "1"})),
			"CreateKey":         errorOf(s.CreateKey(ctx, org.CreateKeyRequest{Name: "lab"})),
			"ListKeys":          errorOf(s.ListKeys(ctx, struct{}{})),
			"RevokeKey":         errorOf(s.RevokeKey(ctx, org.ItemRef{ID: "1"})),
		} {
			require.Equal(t, want, status.CodeOf(err), "%s: %v", method, err)
		}
	}
	outsider := modulestest.AsMember(t, org.Current, ada.Org, "outsider")
	modulestest.Refused(t, errorOf(s.Get(outsider, struct{}{})), status.NotFound, "tenant_not_found")
	modulestest.Refused(t, errorOf(s.ListMembers(outsider, contract.PageRequest{})), status.NotFound, "tenant_not_found")
}

func errorOf[T any](_ T, err error) error { return err }

func TestHostNames(t *testing.T) {
	onBothEngines(t, func(t *testing.T, c *clinic) {
		ada := c.signUp(t, "", "ada@example.com")
		north := decode[org.Org](t, c.send(t, ada, "POST /orgs", object{"name": " Ärzte & Co. Nord!"}), 201)
		twin := decode[org.Org](t, c.send(t, ada, "POST /orgs", object{"name": " Ärzte & Co. Nord!"}), 201)
		require.Regexp(t, `^arzte-co-nord-[a-z2-7]{10}\.clinics\.example$`, north.Hosts[0])
		require.Regexp(t, `^[a-z2-7]{10}\.clinics`, decode[org.Org](t, c.send(t, ada, "POST /orgs", object{"name": "診療所"}), 201).Hosts[0])
		portal := func(as modulestest.Member, host string) modulestest.Reply {
			return c.send(t, as, "GET http://"+host+"/portal")
		}
		require.Equal(t, north.ID, decode[place](t, portal(ada, north.Hosts[0]), 200).Org)
		require.Equal(t, twin.ID, decode[place](t, portal(ada, strings.ToUpper(twin.Hosts[0])+":8443"), 200).Org)
		portal(ada, strings.Replace(north.Hosts[0], "clinics", "other", 1)).Problem(t, 404, "tenant_not_found")
		portal(ada, north.ID).Problem(t, 404, "tenant_not_found")
		bo := c.NewOrg(t, "bo@example.com")
		requireSameProblem(t, portal(bo, north.Hosts[0]), portal(bo, "unknown.clinics.example"))

		change := func(r org.HostsRequest) error { return errorOf(c.operators().ChangeHosts(t.Context(), r)) }
		require.NoError(t, change(org.HostsRequest{Org: north.ID, Add: []string{"Nord.example", "www.nord.example"}}))
		require.Equal(t, north.ID, decode[place](t, portal(ada, "nord.example"), 200).Org)
		mine := decode[org.List[org.Org]](t, c.send(t, ada, "GET /orgs"), 200).Items
		require.Len(t, mine, 3)
		north.Hosts = append(north.Hosts, "nord.example", "www.nord.example")
		require.Contains(t, mine, north)
		for _, taken := range north.Hosts {
			modulestest.Refused(t, change(org.HostsRequest{Org: twin.ID, Add: []string{taken}}), status.Conflict, "host_taken")
		}
		modulestest.Refused(t, change(org.HostsRequest{Org: twin.ID, Add: []string{"https://nord.example"}}), status.Invalid, "")
		modulestest.Refused(t, change(org.HostsRequest{Org: twin.ID, Remove: []string{"nord.example"}}), status.NotFound, "host_not_found")
		require.NoError(t, change(org.HostsRequest{Org: north.ID, Remove: []string{"nord.example"}}))
		require.NoError(t, change(org.HostsRequest{Org: twin.ID, Add: []string{"nord.example"}}))
		eventually(t, func() bool { return strings.Contains(string(portal(ada, "nord.example").Body), twin.ID) })
	}, settings(func(s *orgfx.Settings) { s.Domain = "clinics.example" }))
}

func TestOrdinaryRequestMakesNoCall(t *testing.T) {
	t.Parallel()
	c := start(t, modulestest.InProcess)
	ada := c.NewOrg(t, "ada@example.com", "nurse")
	for _, token := range []string{ada.Token, c.newKey(t, ada, "nurse").Token} {
		r := modulestest.Request{Method: http.MethodGet, Path: "/orgs/" + ada.Org + "/visits", Token: token}
		c.Do(t, r).OK(t, 200, "org", "member")
		c.DoWithin(t, modulestest.Budget{}, r).OK(t, 200, "org", "member")
	}
}

// openStream returns the rest of a member's stream, once that is open.
func (c *clinic) openStream(t *testing.T, as modulestest.Member) io.Reader {
	t.Helper()
	server := httptest.NewServer(c.API)
	t.Cleanup(server.Close)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+"/orgs/"+as.Org+"/live?access_token="+as.Token, nil)
	require.NoError(t, err)
	response, err := server.Client().Do(r)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, response.Body.Close()) })
	stream := bufio.NewReader(response.Body)
	line, err := stream.ReadString('\n')
	require.NoError(t, err)
	require.Equal(t, "open\n", line)
	return stream
}

func TestRemovalEndsAStream(t *testing.T) {
	t.Parallel()
	c := start(t, modulestest.Wire)
	ada := c.NewOrg(t, "ada@example.com")
	bo := c.Join(t, ada.Org, "bo@example.com")
	stream := c.openStream(t, bo)

	// The operator's call passes no gateway, so only a poll can report it.
	_, err := c.operators().DropMember(t.Context(), org.PersonRequest{Org: bo.Org, Person: "bo@example.com"})
	require.NoError(t, err)
	_, err = io.ReadAll(stream)
	require.NoError(t, err)
	c.send(t, bo, "GET /orgs/{org}/live").Problem(t, 404, "tenant_not_found")
}
