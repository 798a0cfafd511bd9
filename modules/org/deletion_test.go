package org_test

import (
	"net/http"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/org"
	"holon/modules/org/orgfx"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
)

func TestOwnerWhoseAccountIsBeingDeletedDoesNotCount(t *testing.T) {
	onBothEngines(t, func(t *testing.T, c *clinic) {
		ada := c.NewOrg(t, "ada@example.com")
		bo := c.Join(t, ada.Org, "bo@example.com", org.Owner)
		_, err := modulestest.Client[org.Owners](c.Node, "org", "user").PrepareAccountDeletion(t.Context(), org.AccountRef{User: ada.User})
		require.NoError(t, err)
		c.send(t, bo, "DELETE /orgs/{org}/members/"+bo.User).Problem(t, 409, "last_owner")
		c.send(t, bo, "DELETE /users/"+bo.User).Problem(t, 409, "last_owner")

		c.Join(t, ada.Org, "ada@example.com", org.Owner) // the deletion has failed
		requireDone(t, c.send(t, bo, "DELETE /orgs/{org}/members/"+bo.User))
	})
}

func TestDeleteAccount(t *testing.T) {
	onBothEngines(t, func(t *testing.T, c *clinic) {
		owned := c.NewOrg(t, "ada@example.com")
		former, returned, never := c.NewOrg(t, "bo@example.com"), c.NewOrg(t, "bo@example.com"), c.NewOrg(t, "bo@example.com")
		for _, m := range []modulestest.Member{former, returned} {
			requireDone(t, c.send(t, c.Join(t, m.Org, "ada@example.com"), "DELETE /orgs/{org}/members/"+owned.User))
		}
		c.Join(t, returned.Org, "ada@example.com")
		_, token := c.invite(t, owned, "cy@example.com")

		c.send(t, never, "DELETE /users/"+owned.User).Problem(t, 403, "permission_denied")
		require.Contains(t, c.send(t, owned, "DELETE /users/"+owned.User).Problem(t, 409, "last_owner")["detail"], owned.Org)
		bo := c.Join(t, owned.Org, "bo@example.com", org.Owner)
		requireDone(t, c.send(t, owned, "DELETE /users/"+owned.User))
		c.AwaitEvents(t)

		ada := " " + owned.User
		require.ElementsMatch(t, []string{owned.Org + ada, former.Org + ada, returned.Org + ada}, c.logged(org.AccountWasDeleted))
		require.Empty(t, c.tablesWith(t, owned.User))
		require.Equal(t, map[string]string{bo.User: "owner"}, c.rolesByUser(t, owned.Org))
		c.send(t, bo, "POST /invitations/check", token).Problem(t, 422, "invalid_invitation")
	})
}

// furnish gives an organisation a row in each table, and returns its key and the token of an invitation.
func (c *clinic) furnish(t *testing.T, owner modulestest.Member) (key modulestest.Member, token object) {
	t.Helper()
	requireDone(t, c.send(t, owner, "DELETE /orgs/{org}/members/"+c.Join(t, owner.Org, "former@example.com").User))
	_, err := c.operators().ChangeHosts(t.Context(), org.HostsRequest{Org: owner.Org, Add: []string{owner.Org + ".example"}})
	require.NoError(t, err)
	_, token = c.invite(t, owner, "cy@example.com")
	return c.newKey(t, owner), token
}

func TestDeleteOrg(t *testing.T) {
	onBothEngines(t, func(t *testing.T, c *clinic) {
		ada := c.signUp(t, "", "ada@example.com")
		create := modulestest.Request{Method: http.MethodPost, Path: "/orgs", Token: ada.Token, Body: object{"name": "Marker"},
			Header: map[string]string{"Idempotency-Key": "a"}}
		ada.Org = decode[org.Org](t, c.Do(t, create), 201).ID
		bo := c.Join(t, ada.Org, "bo@example.com", org.Owner, "nurse")
		other := c.NewOrg(t, "bo@example.com")
		key, token := c.furnish(t, ada)
		c.furnish(t, other)
		tablesOfOther := c.tablesWith(t, other.Org)
		c.send(t, bo, "GET /orgs/{org}/visits").OK(t, 200, "org", "member")

		c.send(t, ada, "DELETE /orgs/{org}").OK(t, 202, "complete")
		c.send(t, bo, "GET /orgs/{org}/visits").Problem(t, 404, "tenant_not_found")
		c.send(t, key, "GET /orgs/{org}").Problem(t, 401, "invalid_token")
		c.send(t, bo, "POST /invitations/check", token).Problem(t, 422, "invalid_invitation")
		require.Empty(t, decode[org.List[org.Org]](t, c.send(t, ada, "GET /orgs"), 200).Items)
		require.NotContains(t, string(c.Do(t, create).Body), "Marker")
		c.send(t, bo, "GET /orgs/{org}/erasure").Problem(t, 404, "tenant_not_found")

		eventually(t, func() bool { return len(c.logged(org.WasErased)) > 0 })
		require.True(t, decode[org.Erasure](t, c.send(t, ada, "GET /orgs/{org}/erasure"), 200).IsComplete)
		c.AwaitEvents(t)
		require.Equal(t, []string{"none " + ada.Org}, c.logged(org.WasDeleted))
		require.Equal(t, []string{"none " + ada.Org}, c.logged(org.WasErased))
		require.Equal(t, []string{"changes", "deletions"}, c.tablesWith(t, ada.Org))
		require.Equal(t, tablesOfOther, c.tablesWith(t, other.Org))
		c.send(t, other, "GET /orgs/{org}").OK(t, 200, "id", "name", "roles", "hosts", "require_second_factor")
	})
}

// An erasure that another module or an operator has requested ends the access too. It must not hold up the deletion of an account.
func TestErasureFromElsewhere(t *testing.T) {
	onBothEngines(t, func(t *testing.T, c *clinic) {
		erased := c.NewOrg(t, "ada@example.com")
		kept := c.NewOrg(t, "ada@example.com")
		bo := c.Join(t, erased.Org, "bo@example.com", "nurse")
		c.Join(t, kept.Org, "bo@example.com")
		cy := c.Join(t, erased.Org, "cy@example.com", "nurse")
		c.send(t, cy, "GET /orgs/{org}/visits").OK(t, 200, "org", "member")

		ctx, err := org.Current.With(t.Context(), erased.Org)
		require.NoError(t, err)
		c.holdsErasure.Store(true)
		require.NoError(t, errorOf(c.eraser.Load().Erase(ctx)))
		eventually(t, func() bool { return c.send(t, cy, "GET /orgs/{org}/visits").Status == http.StatusNotFound })
		users := modulestest.Client[user.Service](c.Node, "user", contract.Gateway)
		require.NoError(t, errorOf(users.Delete(modulestest.As(t, bo.User), user.DeleteRequest{ID: bo.User})))
		eventually(t, func() bool { return len(c.logged(org.AccountWasDeleted)) > 0 })
		require.Equal(t, []string{kept.Org + " " + bo.User}, c.logged(org.AccountWasDeleted))
		require.Empty(t, c.logged(org.WasErased))

		c.holdsErasure.Store(false)
		eventually(t, func() bool { return len(c.logged(org.WasErased)) > 0 })
		require.Empty(t, c.tablesWith(t, bo.User))
	})
}

func TestRefusedErasureChangesNothing(t *testing.T) {
	t.Parallel()
	// A shared row refers to a tenant's row, so it is unclear who owns it.
	migrations := fstest.MapFS{"00001_rooms.sql": {Data: []byte(`-- +holon portable
-- +goose Up
CREATE TABLE rooms (org text NOT NULL, id text NOT NULL, PRIMARY KEY (org, id));
CREATE POLICY own_rows ON rooms USING (org = current_setting('app.org'));
CREATE TABLE signs (org text, room text, FOREIGN KEY (org, room) REFERENCES rooms (org, id));`)}}
	rooms := modules.New(contract.Contract{Module: "room", Major: 1}, modules.Database(migrations), modules.SharedTables("signs"))
	all := []modules.Module{gatewayfx.Module(), userfx.Module(), orgfx.Module(), rooms}
	c := clinic{Node: modulestest.Start(t, modulestest.Wire, all)}
	ada := c.NewOrg(t, "ada@example.com")
	c.send(t, ada, "DELETE /orgs/{org}").Problem(t, 409, "unclear_owner")
	c.send(t, ada, "GET /orgs/{org}/erasure").Problem(t, 404, "tenant_not_found")
	c.send(t, ada, "PATCH /orgs/{org}", object{"name": "North"}).OK(t, 200, "id", "name", "roles", "hosts", "require_second_factor")
}
