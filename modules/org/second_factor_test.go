package org_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/org"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// withFactor returns another session of a person, which identifyWithFactor takes for one with a second factor.
func withFactor(m modulestest.Member) modulestest.Member {
	m.Token = "mfa." + m.User
	return m
}

func identifyWithFactor(r *http.Request) (contract.Principal, error) {
	id, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer mfa.")
	if !ok {
		return contract.Principal{}, nil
	}
	return contract.Principal{Subject: id, HasSecondFactor: true}, nil
}

func TestStolenTokenCannotTakeAnOrganisation(t *testing.T) {
	t.Parallel()
	c := startBehind(t, gatewayfx.With(gatewayfx.Options{Identify: identifyWithFactor}), modulestest.InProcess)
	ada := c.NewOrg(t, "ada@example.com")
	thief := c.Join(t, ada.Org, "thief@example.com")
	partner := c.Join(t, ada.Org, "bo@example.com", org.Owner)
	stolen := withFactor(ada) // it has no recent sign-in
	owner := object{"roles": []string{org.Owner}}
	for _, reply := range []modulestest.Reply{
		c.send(t, stolen, "DELETE /orgs/{org}"),
		c.send(t, stolen, "POST /orgs/{org}/ownership", object{"user": thief.User}),
		c.send(t, stolen, "PUT /orgs/{org}/members/"+thief.User+"/roles", owner),
		c.send(t, stolen, "POST /orgs/{org}/invitations", object{"email": "eve@example.com", "roles": owner["roles"]}),
		c.send(t, stolen, "DELETE /orgs/{org}/members/"+partner.User),
	} {
		reply.Problem(t, 403, "recent_sign_in_required")
	}
	reply := c.send(t, stolen, "PUT /orgs/{org}/members/"+ada.User+"/roles", object{"roles": []string{org.Owner, "nurse"}})
	require.Equal(t, http.StatusNoContent, reply.Status, "%s", reply.Body)
}

func TestRequiredSecondFactor(t *testing.T) {
	t.Parallel()
	gateway := gatewayfx.With(gatewayfx.Options{Identify: identifyWithFactor})
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		testRequiredSecondFactor(t, startBehind(t, gateway, modulestest.Wire))
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		testenv.Slow(t)
		testRequiredSecondFactor(t, startBehind(t, gateway, modulestest.InProcess.OnPostgres()))
	})
}

func testRequiredSecondFactor(t *testing.T, c *clinic) {
	ada := c.NewOrg(t, "ada@example.com", "nurse")
	adaElsewhere := c.NewOrg(t, "ada@example.com", "nurse")
	bo := c.Join(t, ada.Org, "bo@example.com", "nurse")
	cy := c.signUp(t, ada.Org, "cy@example.com")
	orgKey := c.newKey(t, ada, "nurse")
	_, invitation := c.invite(t, ada, "cy@example.com", "nurse")
	refused := func(r modulestest.Reply) {
		t.Helper()
		r.Problem(t, 403, "second_factor_required")
		require.Contains(t, string(r.Body), "/users/security")
	}
	patch := func(as modulestest.Member, body object) modulestest.Reply {
		return c.send(t, as, "PATCH /orgs/{org}", body)
	}

	// Only an admin with a factor turns it on. A refused request changes nothing.
	refused(patch(ada, object{"name": "Renamed", "require_second_factor": true}))
	patch(withFactor(bo), object{"require_second_factor": true}).Problem(t, 403, "missing_role")
	want := org.Org{ID: ada.Org, Name: "Example", Roles: []string{"nurse", org.Owner}, Hosts: []string{}}
	require.Equal(t, want, decode[org.Org](t, patch(ada, object{"require_second_factor": false}), 200))
	decode[place](t, c.send(t, bo, "GET /orgs/{org}/visits"), 200)
	want.RequireSecondFactor = true
	require.Equal(t, want, decode[org.Org](t, patch(withFactor(ada), object{"require_second_factor": true}), 200))
	require.True(t, decode[org.Org](t, patch(withFactor(ada), object{"name": "Example"}), 200).RequireSecondFactor)

	// The session with a factor fills the gateway's cache for both.
	for _, path := range []string{"/orgs/{org}", "/orgs/{org}/members", "/orgs/{org}/visits"} {
		decode[object](t, c.send(t, withFactor(bo), "GET "+path), 200)
		refused(c.send(t, bo, "GET "+path))
	}
	require.True(t, decode[place](t, c.send(t, withFactor(bo), "GET /orgs/{org}/hours"), 200).IsMember)
	require.False(t, decode[place](t, c.send(t, bo, "GET /orgs/{org}/hours"), 200).IsMember)
	refused(patch(ada, object{"require_second_factor": false}))
	refused(c.send(t, ada, "DELETE /orgs/{org}/members/"+bo.User))
	orgs := modulestest.Client[org.Service](c.Node, "org", contract.Gateway)
	_, err := orgs.Get(modulestest.AsMember(t, org.Current, ada.Org, ada.User), struct{}{})
	modulestest.Refused(t, err, status.PermissionDenied, "second_factor_required")

	// Keys, modules with a Grant, outsiders and the other organisation notice nothing.
	personal, err := modulestest.Client[user.Service](c.Node, "user", contract.Node).CreateAPIKey(t.Context(),
		user.CreateAPIKeyRequest{Email: "bo@example.com", Name: "script", Scopes: []string{contract.ScopeAll}})
	require.NoError(t, err)
	for _, caller := range []modulestest.Member{orgKey, {Org: ada.Org, Token: string(personal.Text)}, adaElsewhere} {
		decode[object](t, c.send(t, caller, "GET /orgs/{org}/members"), 200)
	}
	inOrg, err := org.Current.With(t.Context(), ada.Org)
	require.NoError(t, err)
	_, err = modulestest.Client[org.Members](c.Node, "org", "visit").ListMembers(inOrg, contract.PageRequest{})
	require.NoError(t, err)
	requireSameProblem(t, c.send(t, cy, "GET /orgs/{org}"), c.send(t, cy, "GET /orgs/"+uuid.NewV4().String()))

	// A person without a factor can join, see why they are refused, and leave.
	want.Roles = []string{"nurse"}
	require.Equal(t, want, decode[org.Org](t, c.send(t, cy, "POST /invitations/accept", invitation), 200))
	require.Equal(t, []org.Org{want}, decode[org.List[org.Org]](t, c.send(t, cy, "GET /orgs"), 200).Items)
	requireDone(t, c.send(t, cy, "DELETE /orgs/{org}/members/"+cy.User))

	// An operator's call passes no gateway. Access returns at once, and a poll ends the stream.
	set := func(isRequired bool) {
		_, err := c.operators().SetSecondFactor(t.Context(), org.SecondFactorRequest{Org: ada.Org, IsRequired: isRequired})
		require.NoError(t, err)
	}
	set(false)
	stream := c.openStream(t, bo)
	set(true)
	set(true)
	_, err = io.ReadAll(stream)
	require.NoError(t, err)
	refused(c.send(t, bo, "GET /orgs/{org}/visits"))
	c.AwaitEvents(t)
	require.Len(t, c.logged(org.SecondFactorWasSet), 3)
}
