package modulestest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/org"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// Member is a signed-in member of an organisation of the org module.
type Member struct {
	// Org and User are the IDs of the organisation and of the member's account. Token is an access token.
	Org, User, Token string
}

// NewOrg creates an organisation, and returns its owner, who also gets the roles. It creates the account with [Node.SignUpAs] if that is
// new. The node must run the modules org and user.
func (n *Node) NewOrg(t *testing.T, email string, roles ...string) Member {
	t.Helper()
	m := n.signInOrUp(t, email)
	created, err := Client[org.Operators](n, "org", contract.Node).CreateFor(t.Context(),
		org.CreateForRequest{Name: "Example", Owner: m.User, Roles: roles})
	require.NoError(t, err, "cannot create an organisation for %s", email)
	m.Org = created.ID
	return m
}

// Join makes a person a member of an organisation without an invitation, and gives them the roles. It creates the account if that is new.
func (n *Node) Join(t *testing.T, orgID, email string, roles ...string) Member {
	t.Helper()
	m := n.signInOrUp(t, email)
	_, err := Client[org.Operators](n, "org", contract.Node).AddMember(t.Context(),
		org.PersonRequest{Org: orgID, Person: m.User, Roles: roles})
	require.NoError(t, err, "cannot add %s to the organisation", email)
	m.Org = orgID
	return m
}

func (n *Node) signInOrUp(t *testing.T, email string) (m Member) {
	t.Helper()
	account, err := Client[user.Operators](n, "user", contract.Node).Find(t.Context(), user.FindRequest{Email: email})
	if status.CodeOf(err) == status.NotFound {
		m.User, m.Token = n.SignUpAs(t, email)
		return m
	}
	require.NoError(t, err, "cannot look for the account %s", email)
	session, err := Client[user.Service](n, "user", contract.Gateway).Login(t.Context(),
		user.LoginRequest{Email: email, Password: Password})
	require.NoError(t, err, "cannot sign in as %s: its password must be modulestest.Password", email)
	return Member{User: account.ID, Token: session.AccessToken}
}
