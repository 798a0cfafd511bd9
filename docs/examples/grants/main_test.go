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
	"holon/modules/org"

	"grants/modules/application"
	"grants/modules/budget"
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
	modulestest.Portable(t, byName["budget"], byName["application"], byName["user"], byName["org"])
	modulestest.Portable(t, byName["application"], byName["budget"], byName["user"], byName["org"])
	modulestest.Portable(t, byName["document"], byName["application"], byName["budget"], byName["user"], byName["org"])
}

func TestPageLeavesTheAPIAlone(t *testing.T) {
	t.Parallel()
	visitor := person{t: t, node: modulestest.Start(t, modulestest.Strict, allModules())}
	require.Contains(t, string(visitor.do("GET /", nil, "Accept", "text/html").Body), "Apply for a grant")
	require.Contains(t, string(visitor.do("GET /openapi.json", nil).Body), "create-application")
	visitor.do("POST /nowhere", nil).Problem(t, http.StatusNotFound, "no_route")
}

// TestReminder uses none of the helpers below, so that docs/product.md can show it whole.
func TestReminder(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, allModules(), func(t *testing.T, n *modulestest.Node) {
		ada := n.NewOrg(t, "ada@example.com")
		post := func(path string, body any) modulestest.Reply {
			return n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/orgs/" + ada.Org + path, Token: ada.Token, Body: body})
		}
		post("/funds", budget.AddFundRequest{Name: "Arts", Cents: 100})
		created := post("/applications", application.Proposal{Title: "Choir", FundID: 1, Cents: 100})
		require.Equal(t, http.StatusCreated, created.Status)

		n.Advance(t, 8*24*time.Hour)
		mails := n.Mails(t)
		require.Len(t, mails, 1)
		require.Contains(t, mails[0].Subject, "Still a draft: Choir")
	})
}

// The funds that foundNorth and foundSouth create.
const (
	arts      = 1
	science   = 2
	southArts = 3
)

// person sends requests as a signed-in user, to the routes of a foundation.
type person struct {
	t    *testing.T
	node *modulestest.Node
	modulestest.Member
}

// people has a user for each part, at one foundation.
type people struct{ applicant, reviewer, owner person }

// found creates a foundation with its funds, and returns its owner.
func found(t *testing.T, n *modulestest.Node, name, email string, funds ...budget.AddFundRequest) person {
	t.Helper()
	owner := person{t, n, n.NewOrg(t, email)}
	decode[org.Org](t, owner.do("PATCH /orgs/"+owner.Org, org.UpdateRequest{Name: &name}), http.StatusOK)
	for _, fund := range funds {
		decode[budget.Fund](t, owner.do("POST funds", fund), http.StatusCreated)
	}
	return owner
}

func foundNorth(t *testing.T, n *modulestest.Node) people {
	t.Helper()
	olga := found(t, n, "north", "olga@example.com",
		budget.AddFundRequest{Name: "Arts", Cents: 50_000_00}, budget.AddFundRequest{Name: "Science", Cents: 120_000_00})
	return people{applicant: olga.newApplicant("ada@example.com"), reviewer: olga.newMember("rita@example.com", application.Reviewer), owner: olga}
}

// newApplicant creates an account that uses the routes of p's foundation, and is no member.
func (p person) newApplicant(email string) person {
	p.t.Helper()
	p.User, p.Token = p.node.SignUp(p.t, email)
	return p
}

func (p person) newMember(email string, roles ...string) person {
	p.t.Helper()
	p.Member = p.node.Join(p.t, p.Org, email, roles...)
	return p
}

// at returns the same user at the foundation of another person.
func (p person) at(other person) person {
	p.Org = other.Org
	return p
}

// do sends a request such as "GET funds". A path without a leading slash is below the foundation's. header alternates between names and
// values.
func (p person) do(request string, body any, header ...string) modulestest.Reply {
	p.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	if !strings.HasPrefix(path, "/") {
		path = "/orgs/" + p.Org + "/" + path
	}
	r := modulestest.Request{Method: method, Path: path, Token: p.Token, Body: body, Header: map[string]string{}}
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
	reply := p.do("POST applications", application.Proposal{Title: title, FundID: fund, Cents: cents})
	return fmt.Sprint("applications/", decode[application.Application](p.t, reply, http.StatusCreated).ID)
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
