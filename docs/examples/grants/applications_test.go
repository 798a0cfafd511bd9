package main

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/org"
	"holon/transport/contract"

	"grants/modules/application"
	"grants/modules/application/applicationfx"
)

func TestDrafts(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, allModules(), func(t *testing.T, n *modulestest.Node) {
		f := foundNorth(t, n)
		ada := f.applicant
		choir := application.Proposal{Title: "Choir", FundID: arts, Cents: 100}
		created := ada.do("POST applications", choir, "Idempotency-Key", "first")
		require.Contains(t, string(created.Body), `"granted_cents":null`)
		require.Equal(t, created.Body, ada.do("POST applications", choir, "Idempotency-Key", "first").Body)
		require.Equal(t, []string{"Choir"}, ada.titles(""))
		ada.do("POST applications", application.Proposal{Title: "Lost", FundID: 99, Cents: 1}).
			Problem(t, http.StatusUnprocessableEntity, "unknown_fund")

		path := ada.draft("Mural", arts, 100)
		edit := application.Proposal{Title: "Telescope", Summary: "For the school", FundID: science, Cents: 200}
		for _, other := range []person{f.reviewer, f.owner} {
			other.do("GET "+path, nil).Problem(t, http.StatusNotFound, "application_not_found")
			other.do("PUT "+path, edit).Problem(t, http.StatusNotFound, "application_not_found")
			other.do("POST "+path+"/submission", nil).Problem(t, http.StatusNotFound, "application_not_found")
		}
		require.Equal(t, http.StatusOK, ada.do("PUT "+path, edit).Status)
		ada.submit(path)
		submitted := f.reviewer.get(path)
		require.Equal(t, edit, submitted.Proposal)
		require.WithinDuration(t, time.Now(), *submitted.SubmittedAt, time.Minute)
		ada.do("PUT "+path, choir).Problem(t, http.StatusConflict, "wrong_status")

		n.Advance(t, 6*24*time.Hour)
		require.Empty(t, subjects(n.Mails(t), "Still a draft"))
		n.Advance(t, 30*24*time.Hour)
		require.Equal(t, []string{"Still a draft: Choir (north)"}, subjects(n.Mails(t), "Still a draft"))
	}, modulestest.AlsoOnPostgres())
}

// titles follows a list from its first page to its last.
func (p person) titles(query string) (titles []string) {
	p.t.Helper()
	for cursor := ""; ; {
		page := decode[contract.Page[application.Application]](p.t, p.do("GET applications?limit=2&cursor="+cursor+"&"+query, nil), http.StatusOK)
		for _, a := range page.Items {
			titles = append(titles, a.Title)
		}
		if cursor = page.NextCursor; cursor == "" {
			return titles
		}
	}
}

func TestList(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, allModules(), func(t *testing.T, n *modulestest.Node) {
		f := foundNorth(t, n)
		ada := f.applicant
		bob := f.owner.newApplicant("bob@example.com")
		require.JSONEq(t, `{"items":[],"next_cursor":""}`, string(ada.do("GET applications", nil).Body))
		ada.submit(ada.draft("Ökologie", science, 100))
		ada.draft("100% wool", arts, 100)
		ada.draft(`Back\slash`, arts, 100)
		bob.submit(bob.draft("Opera", arts, 100))

		require.Equal(t, []string{`Back\slash`, "100% wool", "Ökologie"}, ada.titles(""))
		require.Equal(t, []string{"Opera"}, bob.titles(""))
		require.Equal(t, []string{"Opera", "Ökologie"}, f.reviewer.titles(""))
		require.Equal(t, []string{"Ökologie"}, ada.titles("status=submitted"))
		require.Empty(t, f.owner.titles("status=draft"))
		require.Equal(t, []string{"Opera"}, f.owner.titles("fund_id=1"))
		require.Empty(t, f.owner.titles("fund_id=0"))
		for search, want := range map[string][]string{"öKO": {"Ökologie"}, "WOOL": {"100% wool"}, "%": {"100% wool"}, `\`: {`Back\slash`}, "_": nil} {
			require.Equal(t, want, ada.titles("search="+url.QueryEscape(search)), search)
		}
		ada.do("GET applications?cursor=x", nil).Problem(t, http.StatusUnprocessableEntity, "invalid_cursor")
	}, modulestest.AlsoOnPostgres())
}

func TestReviews(t *testing.T) {
	t.Parallel()
	twoReviews := modulestest.Settings("application", func(s *applicationfx.Settings) { s.Reviews = 2 })
	modulestest.Each(t, allModules(), func(t *testing.T, n *modulestest.Node) {
		f := foundNorth(t, n)
		insider := f.owner.newMember("ines@example.com", application.Reviewer, org.Admin)
		path := insider.draft("Choir", arts, 100)
		insider.submit(path)

		f.applicant.do("GET "+path, nil).Problem(t, http.StatusNotFound, "application_not_found")
		require.Equal(t, http.StatusForbidden, f.owner.do("POST "+path+"/reviews", goodReview).Status)
		insider.do("POST "+path+"/reviews", goodReview).Problem(t, http.StatusForbidden, "own_application")
		insider.do("GET "+path+"/reviews", nil).Problem(t, http.StatusForbidden, "own_application")

		require.Equal(t, http.StatusCreated, f.reviewer.do("POST "+path+"/reviews", goodReview).Status)
		f.reviewer.do("POST "+path+"/reviews", goodReview).Problem(t, http.StatusConflict, "already_reviewed")
		n.Advance(t, 0)
		f.owner.do("POST "+path+"/decision", `{"granted_cents":100}`).Problem(t, http.StatusConflict, "wrong_status")

		f.owner.newMember("rolf@example.com", application.Reviewer).do("POST "+path+"/reviews", `{"score":2,"comment":""}`)
		n.Advance(t, 0)
		require.Len(t, decode[application.ReviewList](t, f.owner.do("GET "+path+"/reviews", nil), http.StatusOK).Items, 2)
		require.Equal(t, application.Reviewed, insider.get(path).Status)
		require.Equal(t, http.StatusForbidden, f.reviewer.do("POST "+path+"/decision", `{"granted_cents":100}`).Status)
		insider.do("POST "+path+"/decision", `{"granted_cents":100}`).Problem(t, http.StatusForbidden, "own_application")
		require.Equal(t, http.StatusUnprocessableEntity, f.owner.do("POST "+path+"/decision", `{"granted_cents":101}`).Status)
	}, twoReviews, modulestest.AlsoOnPostgres())
}
