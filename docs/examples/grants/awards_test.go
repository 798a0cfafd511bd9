package main

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/mail"
	"holon/modules/modulestest"
	"holon/modules/org"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/status"

	"grants/modules/application"
	"grants/modules/budget"
)

// decide takes an application for the whole fund for the arts to its end, and returns its last status.
func (f people) decide(t *testing.T, title string, grantedCents int64) application.Status {
	t.Helper()
	path := f.applicant.draft(title, arts, 50_000_00)
	f.applicant.submit(path)
	decode[application.Review](t, f.reviewer.do("POST "+path+"/reviews", goodReview), http.StatusCreated)
	f.owner.node.Advance(t, time.Minute)
	decode[application.Application](t, f.owner.do("POST "+path+"/decision", fmt.Sprintf(`{"granted_cents":%d}`, grantedCents)), http.StatusOK)
	f.owner.node.Advance(t, time.Minute)
	return f.applicant.get(path).Status
}

// decideThree takes an application to each of its ends, and checks that the fund has paid once.
func decideThree(t *testing.T, n *modulestest.Node) {
	f := foundNorth(t, n)
	require.Equal(t, application.Paid, f.decide(t, "<Choir>", 30_000_00))
	require.Equal(t, application.Cancelled, f.decide(t, "Opera", 20_000_01), "the fund lacks a cent")
	require.Equal(t, "the fund lacks the money", f.owner.get("applications/2").CancelReason)
	require.Equal(t, application.Rejected, f.decide(t, "Mural", 0))

	funds := decode[budget.FundList](t, f.applicant.do("GET funds", nil), http.StatusOK)
	require.EqualValues(t, 20_000_00, funds.Items[0].AvailableCents)
	export := f.owner.do("GET funds/1/payouts.csv", nil)
	require.Equal(t, "text/csv", export.Header.Get("Content-Type"))
	require.Regexp(t, `^application,cents,paid_on\n1,3000000,\d{4}-\d\d-\d\d\n$`, string(export.Body))
	require.NotEmpty(t, subjects(n.Mails(t), "Grant awarded"))
}

func TestAwards(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, allModules(), func(t *testing.T, n *modulestest.Node) {
		decideThree(t, n)
		mails := n.Mails(t)
		require.ElementsMatch(t, []string{
			"Application submitted: <Choir> (north)", "Grant awarded: <Choir> (north)",
			"Application submitted: Opera (north)", "Application cancelled: Opera (north)",
			"Application submitted: Mural (north)", "Application rejected: Mural (north)",
		}, subjects(mails, ""))
		letter := mails[slices.IndexFunc(mails, func(m mail.Message) bool { return m.HTML != "" })]
		require.Contains(t, letter.To[0], "<ada@example.com>")
		require.Contains(t, letter.Text, `€30000.00 to your project "<Choir>"`)
		require.Contains(t, letter.HTML, "<i>&lt;Choir&gt;</i>")
		require.Contains(t, string(letter.Attachments[0].Data), "Terms of the grant")
	}, modulestest.AlsoOnPostgres())
}

func TestRestartedRunOfACancelledApplicationEnds(t *testing.T) {
	t.Parallel()
	var db *sql.DB
	var runs *steps.Store
	all := allModules()
	i := slices.IndexFunc(all, func(m modules.Module) bool { return m.Name == "application" })
	all[i] = all[i].With(fx.Populate(&db, &runs))
	f := foundNorth(t, modulestest.Start(t, modulestest.InProcess, all))
	require.Equal(t, application.Paid, f.decide(t, "Choir", 50_000_00))
	require.Equal(t, application.Cancelled, f.decide(t, "Opera", 1))

	award := steps.Flow[map[string]int]{Name: "application.award", Key: func(map[string]int) string { return "2" }}
	north, err := org.Current.With(t.Context(), f.owner.Org)
	require.NoError(t, err)
	require.NoError(t, storage.Transact(north, db, func(ctx context.Context) error {
		_, err := award.Restart(ctx, runs, map[string]int{"id": 2, "reviews": 1})
		return err
	}))
	f.owner.node.Advance(t, time.Minute)
	run, err := award.State(north, runs, "2")
	require.NoError(t, err)
	require.Equal(t, steps.Undone, run.Status)
	require.Contains(t, run.Error, "stays cancelled, because the fund lacks the money")
}

func TestPayoutWaitsForTheLetter(t *testing.T) {
	t.Parallel()
	n := modulestest.Start(t, modulestest.Wire, allModules())
	f := foundNorth(t, n)
	n.WithdrawMail()
	require.Equal(t, application.Approved, f.decide(t, "Choir", 100))
	n.ServeMail()
	n.Advance(t, time.Minute)
	require.Equal(t, application.Paid, f.applicant.get("applications/1").Status)
	require.Equal(t, []string{"Grant awarded: Choir (north)"}, subjects(n.Mails(t), "Grant"))
}

// TestAwardsSurviveCrashes repeats each step and undo of the flow. A letter may then go out twice, but no money does.
func TestAwardsSurviveCrashes(t *testing.T) {
	t.Parallel()
	modulestest.EachCrash(t, modulestest.Strict, allModules(), decideThree)
}

func TestFunds(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, allModules(), func(t *testing.T, n *modulestest.Node) {
		f := foundNorth(t, n)
		sports := budget.AddFundRequest{Name: "Sports", Cents: 100}
		require.Equal(t, http.StatusForbidden, f.reviewer.do("POST funds", sports).Status)
		require.Equal(t, http.StatusForbidden, f.reviewer.do("GET funds/1/payouts.csv", nil).Status)
		f.owner.do("GET funds/99/payouts.csv", nil).Problem(t, http.StatusNotFound, "fund_not_found")
		fund := decode[budget.Fund](t, f.owner.do("POST funds", sports), http.StatusCreated)
		f.owner.do("POST funds", sports).Problem(t, http.StatusConflict, "name_taken")

		awards := modulestest.Client[budget.Awards](n, "budget", "application")
		first := budget.Award{ApplicationID: 1, FundID: fund.ID, Cents: 100}
		second := budget.Award{ApplicationID: 2, FundID: fund.ID, Cents: 100}
		ctx, err := org.Current.With(t.Context(), f.owner.Org)
		require.NoError(t, err)
		_, err = awards.Reserve(ctx, first)
		require.NoError(t, err)
		_, err = awards.Reserve(ctx, second)
		modulestest.Refused(t, err, status.Conflict, "fund_exhausted")
		_, err = awards.Release(ctx, first)
		require.NoError(t, err)
		_, err = awards.Reserve(ctx, first)
		modulestest.Refused(t, err, status.Conflict, "award_released")
		_, err = awards.Pay(ctx, first)
		modulestest.Refused(t, err, status.Conflict, "not_reserved")
		_, err = awards.Reserve(ctx, second)
		require.NoError(t, err)
	}, modulestest.AlsoOnPostgres())
}
