package org_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/org"
)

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
