package main

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/org"
	"holon/transport/status"

	"grants/modules/application"
	"grants/modules/budget"
	"grants/modules/document"
)

// firstApplication is the path of each foundation's first application.
const firstApplication = "applications/1"

// withTwoFoundations runs a test in every mode. Both foundations have the same applicant and the same reviewer, and each has its own owner.
func withTwoFoundations(t *testing.T, test func(t *testing.T, n *modulestest.Node, north, south people)) {
	t.Helper()
	modulestest.Each(t, allModules(), func(t *testing.T, n *modulestest.Node) {
		north := foundNorth(t, n)
		otto := found(t, n, "south", "otto@example.com",
			budget.AddFundRequest{Name: "Arts", Cents: 30_000_00}, budget.AddFundRequest{Name: "Nature", Cents: 80_000_00})
		south := people{north.applicant.at(otto), otto.newMember("rita@example.com", application.Reviewer), otto}
		test(t, n, north, south)
	}, modulestest.AlsoOnPostgres())
}

func TestFoundationsHaveTheirOwnDrafts(t *testing.T) {
	t.Parallel()
	withTwoFoundations(t, func(t *testing.T, n *modulestest.Node, north, south people) {
		for range 2 { // each repeat gets the reply of its own foundation
			choir := north.applicant.do("POST applications", application.Proposal{Title: "Choir", FundID: arts, Cents: 1}, "Idempotency-Key", "a")
			opera := south.applicant.do("POST applications", application.Proposal{Title: "Opera", FundID: southArts, Cents: 1}, "Idempotency-Key", "a")
			require.Equal(t, "Choir", decode[application.Application](t, choir, http.StatusCreated).Title)
			require.Equal(t, "Opera", decode[application.Application](t, opera, http.StatusCreated).Title)
		}
		second := north.applicant.draft("Mural", arts, 1)
		require.Equal(t, []string{"Mural", "Choir"}, north.applicant.titles(""))
		require.Equal(t, []string{"Opera"}, south.applicant.titles(""))
		south.applicant.do("GET "+second, nil).Problem(t, http.StatusNotFound, "application_not_found")

		north.applicant.submit(firstApplication)
		require.Equal(t, "Choir", north.applicant.get(firstApplication).Title)
		require.Equal(t, "Opera", south.applicant.get(firstApplication).Title)
		n.Advance(t, 8*24*time.Hour)
		require.ElementsMatch(t, []string{"Still a draft: Mural (north)", "Still a draft: Opera (south)"}, subjects(n.Mails(t), "Still a draft"),
			"the submission has cancelled only its own timer")
	})
}

func TestFoundationsHaveTheirOwnDocuments(t *testing.T) {
	t.Parallel()
	withTwoFoundations(t, func(t *testing.T, _ *modulestest.Node, north, south people) {
		north.applicant.draft("Choir", arts, 100)
		south.applicant.draft("Opera", southArts, 100)
		plans := map[person]document.Document{}
		for _, ada := range []person{north.applicant, south.applicant} {
			plans[ada] = decode[document.Document](t, ada.upload("plan.pdf", "application/pdf", ada.Org), http.StatusCreated)
		}
		northPlan := plans[north.applicant]
		south.applicant.do("GET /files/"+south.owner.Org+"/"+northPlan.ID, nil).Problem(t, http.StatusNotFound, "document_not_found")
		south.applicant.do("DELETE documents/"+northPlan.ID, nil).Problem(t, http.StatusNotFound, "document_not_found")
		for ada, plan := range plans {
			list := decode[document.ListReply](t, ada.do("GET "+firstApplication+"/documents", nil), http.StatusOK)
			require.Equal(t, []document.Document{plan}, list.Items)
			require.Equal(t, ada.Org, string(ada.do("GET "+plan.URL, nil).Body))
		}
	})
}

func TestFoundationsHaveTheirOwnLiveUpdates(t *testing.T) {
	t.Parallel()
	withTwoFoundations(t, func(t *testing.T, n *modulestest.Node, north, south people) {
		server := httptest.NewServer(n.API)
		t.Cleanup(server.Close)
		nextAtNorth := north.applicant.watch(server)
		nextAtSouth := south.applicant.watch(server)
		nextForVisitor := north.owner.at(south.owner).watch(server)

		north.applicant.draft("Choir", arts, 100)
		require.Equal(t, application.Draft, nextAtNorth().Status)
		south.applicant.submit(south.applicant.draft("Opera", southArts, 100))
		require.Equal(t, application.Draft, nextAtSouth().Status)
		require.Equal(t, application.Submitted, nextAtSouth().Status, "south has heard of only one draft")
		north.applicant.draft("Mural", arts, 100)
		require.EqualValues(t, 2, nextAtNorth().ID, "north has not heard of the opera")
		north.owner.at(south.owner).draft("Ballet", southArts, 100)
		require.EqualValues(t, 2, nextForVisitor().ID, "north's owner has not heard of the opera")
	})
}

func TestFoundationsHaveTheirOwnAwards(t *testing.T) {
	t.Parallel()
	withTwoFoundations(t, func(t *testing.T, n *modulestest.Node, north, south people) {
		north.applicant.submit(north.applicant.draft("Choir", arts, 500))
		south.applicant.submit(south.applicant.draft("Opera", southArts, 500))
		approve := func(at people, decision string) {
			n.Advance(t, time.Minute)
			require.Equal(t, application.Submitted, at.applicant.get(firstApplication).Status)
			decode[application.Review](t, at.reviewer.do("POST "+firstApplication+"/reviews", goodReview), http.StatusCreated)
			n.Advance(t, time.Minute)
			require.Len(t, decode[application.ReviewList](t, at.owner.do("GET "+firstApplication+"/reviews", nil), http.StatusOK).Items, 1)
			decode[application.Application](t, at.owner.do("POST "+firstApplication+"/decision", decision), http.StatusOK)
			n.Advance(t, time.Minute)
			require.Equal(t, application.Paid, at.applicant.get(firstApplication).Status)
		}
		approve(south, `{"granted_cents":200}`)
		approve(north, `{"granted_cents":100}`) // its run has the same key, and has got none of south's signals

		require.EqualValues(t, 50_000_00-100, north.applicant.funds()[0].AvailableCents)
		require.EqualValues(t, 30_000_00-200, south.applicant.funds()[0].AvailableCents)
		require.Contains(t, string(north.owner.do("GET funds/1/payouts.csv", nil).Body), "\n1,100,")
		require.Contains(t, string(south.owner.do("GET funds/3/payouts.csv", nil).Body), "\n1,200,")
		require.Equal(t, []string{"Grant awarded: Opera (south)", "Grant awarded: Choir (north)"}, subjects(n.Mails(t), "Grant awarded"))
	})
}

func (p person) funds() []budget.Fund {
	p.t.Helper()
	return decode[budget.FundList](p.t, p.do("GET funds", nil), http.StatusOK).Items
}

func TestFoundationsHaveTheirOwnFunds(t *testing.T) {
	t.Parallel()
	withTwoFoundations(t, func(t *testing.T, n *modulestest.Node, north, south people) {
		for _, owner := range []person{north.owner, south.owner} {
			sports := decode[budget.Fund](t, owner.do("POST funds", budget.AddFundRequest{Name: "Sports", Cents: 100}), http.StatusCreated)
			require.Equal(t, []budget.Fund{sports}, owner.funds()[2:])
		}
		south.owner.do("GET funds/1/payouts.csv", nil).Problem(t, http.StatusNotFound, "fund_not_found")
		south.applicant.do("POST applications", application.Proposal{Title: "Opera", FundID: arts, Cents: 1}).
			Problem(t, http.StatusUnprocessableEntity, "unknown_fund")

		funds := modulestest.Client[budget.Service](n, "budget", "application")
		_, err := funds.ListFunds(t.Context(), struct{}{})
		require.Equal(t, status.Internal, status.CodeOf(err), "a call without a foundation fails")
		ctx, err := org.Current.With(t.Context(), south.owner.Org)
		require.NoError(t, err)
		list, err := funds.ListFunds(ctx, struct{}{})
		require.NoError(t, err)
		require.Equal(t, south.applicant.funds(), list.Items)
	})
}

func TestFoundationsHaveTheirOwnStaff(t *testing.T) {
	t.Parallel()
	withTwoFoundations(t, func(t *testing.T, n *modulestest.Node, north, south people) {
		south.applicant.draft("Opera", southArts, 100)
		plan := decode[document.Document](t, south.applicant.upload("plan.pdf", "application/pdf", "plan"), http.StatusCreated)
		south.applicant.submit(firstApplication)
		require.Equal(t, []string{"Opera"}, south.owner.titles(""))

		visitor := north.owner.newMember("ines@example.com", application.Reviewer, org.Admin).at(south.owner)
		require.Empty(t, visitor.titles(""))
		require.Empty(t, visitor.at(north.owner).titles(""))
		visitor.do("GET "+firstApplication, nil).Problem(t, http.StatusNotFound, "application_not_found")
		visitor.do("GET "+plan.URL, nil).Problem(t, http.StatusNotFound, "document_not_found")
		for request, body := range map[string]any{
			"GET " + firstApplication + "/reviews":   nil,
			"POST " + firstApplication + "/reviews":  goodReview,
			"POST " + firstApplication + "/decision": `{"granted_cents":100}`,
			"POST funds":                             `{"name":"Sports","cents":100}`,
			"GET funds/3/payouts.csv":                nil,
		} {
			visitor.do(request, body).Problem(t, http.StatusNotFound, "tenant_not_found")
		}
		visitor.submit(visitor.draft("Ballet", southArts, 100)) // any account may apply
	})
}
