package org_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/org"
	"holon/modules/org/orgfx"
	"holon/transport/contract"
	"holon/transport/status"
)

const accept = "POST /invitations/accept"

func TestInvitation(t *testing.T) {
	onBothEngines(t, func(t *testing.T, c *clinic) {
		ada := c.NewOrg(t, "ada@example.com")
		other := c.NewOrg(t, "cy@example.com")
		invitation, token := c.invite(t, ada, "Bo@Example.com", "nurse")
		require.Contains(t, c.Mails(t)[0].Text, `"Ada" (ada@example.com) invites you to join the organisation "Example".`)
		require.Contains(t, c.Mails(t)[0].Text, "\nhttp://127.0.0.1:8080/invitations/accept#token=")
		require.Empty(t, c.tablesWith(t, token["token"].(string)))
		open := decode[org.List[org.Invitation]](t, c.send(t, ada, "GET /orgs/{org}/invitations"), 200)
		require.Equal(t, []org.Invitation{invitation}, open.Items)
		require.Empty(t, decode[org.List[org.Invitation]](t, c.send(t, other, "GET /orgs/{org}/invitations"), 200).Items)
		c.send(t, other, "DELETE /orgs/{org}/invitations/"+invitation.ID).Problem(t, 404, "invitation_not_found")
		require.Equal(t, org.Offer{Org: ada.Org, Name: "Example", Email: "Bo@Example.com", Roles: []string{"nurse"}},
			decode[org.Offer](t, c.send(t, modulestest.Member{}, "POST /invitations/check", token), 200))
		c.send(t, other, accept, token).Problem(t, 403, "wrong_account")

		bo := c.signUp(t, ada.Org, "bo@example.com")
		require.False(t, decode[place](t, c.send(t, bo, "GET /orgs/{org}/hours"), 200).IsMember)
		require.Equal(t, org.Org{ID: ada.Org, Name: "Example", Roles: []string{"nurse"}, Hosts: []string{}},
			decode[org.Org](t, c.send(t, bo, accept, token), 200))
		require.True(t, decode[place](t, c.send(t, bo, "GET /orgs/{org}/hours"), 200).IsMember)
		c.send(t, bo, accept, token).Problem(t, 422, "invalid_invitation")

		_, token = c.invite(t, ada, "bo@example.com", org.Admin)
		c.send(t, bo, accept, token).Problem(t, 409, "already_member")
		requireDone(t, c.send(t, ada, "DELETE /orgs/{org}/members/"+bo.User))
		c.send(t, bo, accept, token).Problem(t, 422, "invalid_invitation")
		_, token = c.invite(t, ada, "bo@example.com")
		require.Empty(t, decode[org.Org](t, c.send(t, bo, accept, token), 200).Roles)
	})
}

// Users of an external issuer have no address, so any of them can use a token.
func TestInvitationWorksOnce(t *testing.T) {
	onBothEngines(t, func(t *testing.T, c *clinic) {
		ada := c.NewOrg(t, "ada@example.com")
		_, token := c.invite(t, ada, "bo@example.com")
		invitations := modulestest.Client[org.Invitations](c.Node, "org", contract.Gateway)
		codes := inParallel(4, func(i int) modulestest.Reply {
			ctx := modulestest.As(t, fmt.Sprint("idp|", i))
			_, err := invitations.AcceptInvitation(ctx, org.TokenRequest{Token: token["token"].(string)})
			return modulestest.Reply{Status: int(status.CodeOf(err))}
		})
		require.Equal(t, []int{0, int(status.Invalid), int(status.Invalid), int(status.Invalid)}, codes)
		require.Len(t, c.rolesByUser(t, ada.Org), 2)
	})
}

func TestInvitationEnds(t *testing.T) {
	onBothEngines(t, func(t *testing.T, c *clinic) {
		ada := c.NewOrg(t, "ada@example.com")
		bo := c.Join(t, ada.Org, "bo@example.com", org.Owner)
		isOpen := func(token object) bool { return c.send(t, ada, "POST /invitations/check", token).Status == 200 }

		_, replaced := c.invite(t, ada, "cy@example.com")
		invitation, revoked := c.invite(t, ada, "CY@example.com")
		require.False(t, isOpen(replaced))
		require.True(t, isOpen(revoked))
		requireDone(t, c.send(t, ada, "DELETE /orgs/{org}/invitations/"+invitation.ID))
		require.False(t, isOpen(revoked))

		_, ofAda := c.invite(t, ada, "cy@example.com")
		_, forOwner := c.invite(t, bo, "di@example.com", org.Owner)
		_, forNurse := c.invite(t, bo, "ed@example.com", "nurse")
		requireDone(t, c.send(t, ada, "PUT /orgs/{org}/members/"+bo.User+"/roles", roles(org.Admin)))
		require.False(t, isOpen(forOwner))
		require.True(t, isOpen(forNurse))
		requireDone(t, c.send(t, ada, "PUT /orgs/{org}/members/"+bo.User+"/roles", roles("nurse")))
		require.False(t, isOpen(forNurse))
		requireDone(t, c.send(t, ada, "PUT /orgs/{org}/members/"+bo.User+"/roles", roles(org.Admin)))
		_, ofRemoved := c.invite(t, bo, "ed@example.com")
		requireDone(t, c.send(t, ada, "DELETE /orgs/{org}/members/"+bo.User))
		require.False(t, isOpen(ofRemoved))

		require.True(t, isOpen(ofAda))
		c.exec(t, `UPDATE invitations SET expires_at = created_at`)
		require.False(t, isOpen(ofAda))
		c.invite(t, ada, "flo@example.com")
		c.Advance(t, 24*time.Hour)
		require.Empty(t, c.tablesWith(t, "cy@example.com"))
		require.Equal(t, []string{"invitations"}, c.tablesWith(t, "flo@example.com"))
		require.Len(t, c.logged(org.InvitationWasRevoked), 5)
	})
}

func TestLimitsOfInvitations(t *testing.T) {
	onBothEngines(t, func(t *testing.T, c *clinic) {
		north, south := c.NewOrg(t, "ada@example.com"), c.NewOrg(t, "ada@example.com")
		invite := func(as modulestest.Member, email string) modulestest.Reply {
			return c.send(t, as, "POST /orgs/{org}/invitations", object{"email": email})
		}
		for _, email := range []string{"", "bo", "Bo <bo@example.com>", "bo@b.example, cy@c.example", "bo@b.example\nBcc: cy@c.example"} {
			invite(north, email).Problem(t, 422, "invalid")
		}
		_, token := c.invite(t, north, "bo@example.com")
		require.Contains(t, c.Mails(t)[0].Text, "\nhttps://app.example/join?from=mail#token=")
		invite(north, "cy@example.com").Problem(t, 409, "too_many_invitations")
		c.invite(t, south, "cy@example.com")
		invite(south, "cy@example.com").Problem(t, 429, "daily_limit")
		c.send(t, c.NewOrg(t, "bo@example.com"), accept, token).Problem(t, 409, "too_many_orgs")
	}, settings(func(s *orgfx.Settings) {
		s.InvitationPage = "https://app.example/join?from=mail"
		s.MaxInvitations = 1
		s.MaxMailsPerDay = 2
		s.MaxPerUser = 1
	}))
}

func TestInvitationOutlastsAMailOutage(t *testing.T) {
	t.Parallel()
	c := start(t, modulestest.InProcess, settings(func(s *orgfx.Settings) { s.URL = "https://app.example/" }))
	ada := c.NewOrg(t, "ada@example.com")
	c.WithdrawMail()
	decode[org.Invitation](t, c.send(t, ada, "POST /orgs/{org}/invitations", object{"email": "bo@example.com"}), 201)
	c.Advance(t, time.Minute)
	c.ServeMail()
	c.Advance(t, time.Minute)
	mails := c.Mails(t)
	require.Len(t, mails, 1)
	link := linkPattern.FindStringSubmatch(mails[0].Text)
	require.Equal(t, "https://app.example/invitations/accept#token="+link[1], link[0])
	decode[org.Org](t, c.send(t, c.signUp(t, "", "bo@example.com"), accept, object{"token": link[1]}), 200)
}
