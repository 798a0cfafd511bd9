package org_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/org"
	"holon/modules/org/orgfx"
)

func TestKeys(t *testing.T) {
	onBothEngines(t, func(t *testing.T, c *clinic) {
		ada, other := c.NewOrg(t, "ada@example.com"), c.NewOrg(t, "cy@example.com")
		bo := c.Join(t, ada.Org, "bo@example.com", org.Admin)
		for _, role := range []string{org.Admin, org.Owner} {
			c.send(t, ada, "POST /orgs/{org}/keys", object{"name": "lab", "roles": []string{role}}).Problem(t, 422, "unknown_role")
		}
		key := c.newKey(t, bo, "nurse")
		require.Empty(t, c.tablesWith(t, key.Token[len(key.Token)-20:]))
		requireDone(t, c.send(t, ada, "DELETE /orgs/{org}/members/"+bo.User))
		c.send(t, key, "GET /orgs/{org}/visits").OK(t, 200, "org", "member")
		wrong := key
		wrong.Token = key.Token[:len(key.Token)-20] + "aaaaaaaaaaaaaaaaaaaa"
		c.send(t, wrong, "GET /orgs/{org}/visits").Problem(t, 401, "invalid_token")

		brief := decode[org.NewKey](t, c.send(t, ada, "POST /orgs/{org}/keys", object{"name": "brief", "ttl": 60}), 201)
		require.Equal(t, time.Minute, brief.ExpiresAt.Sub(brief.CreatedAt))
		listed := c.send(t, ada, "GET /orgs/{org}/keys")
		require.NotContains(t, string(listed.Body), "holonorg_")
		require.Equal(t, brief.Key, decode[org.List[org.Key]](t, listed, 200).Items[1])
		c.send(t, ada, "POST /orgs/{org}/keys", object{"name": "third"}).Problem(t, 409, "too_many_keys")
		c.exec(t, `UPDATE api_keys SET expires_at = created_at WHERE id = $1`, brief.ID)
		c.send(t, modulestest.Member{Org: ada.Org, Token: brief.Text}, "GET /orgs/{org}").Problem(t, 401, "invalid_token")

		c.send(t, other, "DELETE /orgs/{org}/keys/"+key.User).Problem(t, 404, "key_not_found")
		requireDone(t, c.send(t, ada, "DELETE /orgs/{org}/keys/"+key.User))
		c.send(t, key, "GET /orgs/{org}/visits").Problem(t, 401, "invalid_token")
		c.AwaitEvents(t)
		require.Equal(t, []string{ada.Org + " " + key.User}, c.logged(org.KeyWasRevoked))
	}, settings(func(s *orgfx.Settings) { s.MaxKeys = 2 }))
}
