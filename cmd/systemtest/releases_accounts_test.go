package systemtest

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// upgradedAccount is an account, with the newest tokens of the session that it got when it was created.
type upgradedAccount struct {
	email, password               string
	id, accessToken, refreshToken string
}

func (a *upgradedAccount) credentials() string {
	return fmt.Sprintf(`"email":"%s","password":"%s"`, a.email, a.password)
}

func (a *upgradedAccount) create(node *apiClient) {
	a.id = node.expect(201, "POST", "/users", `{"name":"Ada",`+a.credentials()+`}`).field(node.t, "id")
	a.keepTokens(node.t, node.expect(201, "POST", "/sessions", "{"+a.credentials()+"}"))
}

func (a *upgradedAccount) keepTokens(t testing.TB, session apiResponse) {
	a.accessToken, a.refreshToken = session.field(t, "access_token"), session.field(t, "refresh_token")
}

// requireWorks requires that the account's session goes on at a node, and that a sign-in there leads to this account.
func (a *upgradedAccount) requireWorks(node *apiClient) {
	requireOwner := func(accessToken string) { // only its owner may read an account
		account := node.expect(200, "GET", "/users/"+a.id, "", "Authorization", "Bearer "+accessToken)
		require.Equal(node.t, a.email, account.field(node.t, "email"))
	}
	requireOwner(a.accessToken)
	a.keepTokens(node.t, node.expect(200, "POST", "/sessions/refresh", `{"refresh_token":"`+a.refreshToken+`"}`))
	requireOwner(node.expect(201, "POST", "/sessions", "{"+a.credentials()+"}").field(node.t, "access_token"))
}

// TestAccountsSurviveAnUpgrade checks that the accounts, sessions and mailed links of release 0.3 work with this one. Release 0.3 allowed
// an account for each spelling of an address, and hashed a password as it was typed.
func TestAccountsSurviveAnUpgrade(t *testing.T) {
	testenv.LongProof(t)
	oldBinary := buildRelease(t, "0.3")
	// The test binary has cheaper password hashes, and would replace those of 0.3 at the first sign-in.
	newBinary := nodetest.HolonProgram(t).Path
	t.Parallel()
	takeCore(t)
	dir, database := t.TempDir(), directDatabase(t)
	runBinary(t, oldBinary, "db", "init", database)
	startNode := func(path string) (*process, *apiClient) {
		node := startBinary(t, path, dir, "-m", "gateway,user", "--database", database)
		node.AwaitReady()
		return node, &apiClient{t: t, url: node.URL}
	}
	accounts := []*upgradedAccount{
		{email: "j\u00f6rg@example.com", password: "composed address"},
		{email: "jo\u0308rg@example.com", password: "decomposed address"},
		{email: "max@müller.example", password: "Unicode domain"},
		{email: "max@xn--mller-kva.example", password: "Punycode domain"},
		{email: "ada@example.com", password: "Gru\u0308ße aus Ko\u0308ln"},
	}

	oldNode, api := startNode(oldBinary)
	for _, a := range accounts {
		a.create(api)
	}
	forgetful := accounts[1]
	api.expect(202, "POST", "/users/reset-link", `{"email":"`+forgetful.email+`"}`)
	reset := mailedToken(t, dir, "reset")
	oldNode.Stop()

	_, api = startNode(newBinary)
	for _, a := range accounts {
		a.requireWorks(api)
	}
	api.expect(201, "POST", "/sessions", `{"email":"ada@example.com","password":"Grüße aus Köln"}`) // in another spelling
	forgetful.password = "after the reset"
	api.expect(204, "POST", "/users/reset-password", `{"token":"`+reset+`","password":"`+forgetful.password+`"}`)
	forgetful.keepTokens(t, api.expect(201, "POST", "/sessions", "{"+forgetful.credentials()+"}"))
	forgetful.requireWorks(api)
}
