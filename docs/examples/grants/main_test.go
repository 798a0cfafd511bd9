package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/mail"
	"holon/modules/modulestest"

	"grants/modules/application"
)

// TestCompatible fails for a change that would break the release before, such as a renamed field or a removed handler.
func TestCompatible(t *testing.T) { modulestest.Compatible(t, allModules()) }

// TestPortable fails if a column would not work on both SQLite and PostgreSQL.
func TestPortable(t *testing.T) {
	t.Parallel()
	byName := map[string]modules.Module{}
	for _, m := range allModules() {
		byName[m.Name] = m
	}
	modulestest.Portable(t, byName["budget"])
	modulestest.Portable(t, byName["application"], byName["budget"], byName["user"])
	modulestest.Portable(t, byName["document"], byName["application"], byName["budget"], byName["user"])
}

func TestPageLeavesTheAPIAlone(t *testing.T) {
	t.Parallel()
	visitor := person{t: t, node: modulestest.Start(t, modulestest.Strict, allModules()), site: "north"}
	require.Contains(t, string(visitor.do("GET /", nil, "Accept", "text/html").Body), "Apply for a grant")
	require.Contains(t, string(visitor.do("GET /openapi.json", nil).Body), "create-application")
	visitor.do("POST /nowhere", nil).Problem(t, http.StatusNotFound, "no_route")
}

// TestReminder uses none of the helpers below, so that docs/product.md can show it whole.
func TestReminder(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, allModules(), func(t *testing.T, n *modulestest.Node) {
		_, token := n.SignUp(t, "ada@example.com")
		created := n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "http://localhost/applications", Token: token,
			Body: application.Proposal{Title: "Choir", FundID: arts, Cents: 100}})
		require.Equal(t, http.StatusCreated, created.Status)

		n.Advance(t, 8*24*time.Hour)
		mails := n.Mails(t)
		require.Len(t, mails, 1)
		require.Equal(t, "Still a draft: Choir (north)", mails[0].Subject)
	})
}

// The funds that the first migration creates. The first two belong to the foundation north.
const (
	arts      = 1
	science   = 2
	southArts = 3
)

// person sends requests as a signed-in user, to the site of a foundation.
type person struct {
	t     *testing.T
	node  *modulestest.Node
	token string
	site  string
}

// people has a user for each part, at one foundation.
type people struct{ applicant, reviewer, officer person }

// signUp creates an account with roles such as "north:officer". The person uses the site of the foundation north.
func signUp(t *testing.T, n *modulestest.Node, email string, roles ...string) person {
	t.Helper()
	_, token := n.SignUpAs(t, email, roles...)
	return person{t, n, token, "north"}
}

// at returns the same user at the site of another foundation.
func (p person) at(site string) person {
	p.site = site
	return p
}

func signUpAtNorth(t *testing.T, n *modulestest.Node) people {
	t.Helper()
	return people{
		applicant: signUp(t, n, "ada@example.com"),
		reviewer:  signUp(t, n, "rita@example.com", "north:reviewer"),
		officer:   signUp(t, n, "olga@example.com", "north:officer"),
	}
}

// do sends a request such as "GET /funds". header alternates between names and values.
func (p person) do(request string, body any, header ...string) modulestest.Reply {
	p.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r := modulestest.Request{Method: method, Path: "http://" + p.site + ".localhost" + path, Token: p.token, Body: body,
		Header: map[string]string{}}
	for i := 0; i < len(header); i += 2 {
		r.Header[header[i]] = header[i+1]
	}
	return p.node.Do(p.t, r)
}

// decode returns the body of a reply that must have the given status.
func decode[T any](t *testing.T, reply modulestest.Reply, status int) (body T) {
	t.Helper()
	require.Equal(t, status, reply.Status, "%s", reply.Body)
	require.NoError(t, json.Unmarshal(reply.Body, &body))
	return body
}

// draft creates a draft, and returns its path.
func (p person) draft(title string, fund, cents int64) string {
	p.t.Helper()
	reply := p.do("POST /applications", application.Proposal{Title: title, FundID: fund, Cents: cents})
	return fmt.Sprint("/applications/", decode[application.Application](p.t, reply, http.StatusCreated).ID)
}

func (p person) submit(path string) {
	p.t.Helper()
	decode[application.Application](p.t, p.do("POST "+path+"/submission", nil), http.StatusOK)
}

func (p person) get(path string) application.Application {
	p.t.Helper()
	return decode[application.Application](p.t, p.do("GET "+path, nil), http.StatusOK)
}

const goodReview = `{"score":5,"comment":"Well planned."}`

// subjects returns the subjects of the mails that begin with prefix.
func subjects(mails []mail.Message, prefix string) (found []string) {
	for _, m := range mails {
		if strings.HasPrefix(m.Subject, prefix) {
			found = append(found, m.Subject)
		}
	}
	return found
}
