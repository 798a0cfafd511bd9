package main

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/storage/steps"
	"holon/modules/user/userfx"
	"shop/modules/expense"
	"shop/modules/ledger"
	"shop/modules/ledger/ledgerfx"
	"shop/modules/loan"
)

const day = 24 * time.Hour

// startLending returns the service of the module loan, and a function that lends a book to a new account.
func startLending(t *testing.T) (n *modulestest.Node, loans *loan.Service, lend func(id, book string)) {
	t.Parallel()
	list := allModules()
	list[slices.IndexFunc(list, func(m modules.Module) bool { return m.Name == "loan" })] = loan.Module().With(fx.Populate(&loans))
	n = modulestest.Start(t, modulestest.Strict, list)
	reader, _ := n.SignUp(t, "ada@example.com")
	ctx, err := loan.Locale.With(t.Context(), "de")
	require.NoError(t, err)
	return n, loans, func(id, book string) { require.NoError(t, loans.Lend(ctx, loan.Loan{ID: id, Book: book}, reader)) }
}

func TestTimersMailAndSchedules(t *testing.T) {
	n, loans, lend := startLending(t)
	lend("1", "Emma")
	lend("2", "Emma")
	n.AwaitEvents(t)
	total, err := loans.Total(t.Context(), "Emma")
	require.NoError(t, err)
	require.Equal(t, 2, total)

	n.Feed(t, loan.WasReturned, "message 1", loan.Loan{ID: "2"})
	n.Advance(t, 13*day)
	require.Empty(t, n.Mails(t))
	stored, err := loans.Problems(t.Context())
	require.NoError(t, err)
	require.Len(t, stored, 1, "the schedule must have deleted the returned loan")

	n.WithdrawMail()
	n.Advance(t, day+time.Hour)
	require.Empty(t, n.Mails(t))
	n.ServeMail()
	n.Advance(t, time.Hour)
	mails := n.AwaitMails(t, 1)
	require.Len(t, mails, 1)
	require.Equal(t, "Overdue (de)", mails[0].Subject)
	require.Contains(t, mails[0].To[0], "ada@example.com")
	require.Equal(t, "1.pdf", mails[0].Attachments[0].Name)
}

func TestJobsRepeatTheirCalls(t *testing.T) {
	n, loans, lend := startLending(t)
	books := []string{"busy", "dusty", "lost"}
	for _, book := range books {
		lend(book, book)
	}
	n.Advance(t, 2*day)
	for _, book := range books {
		requireJSON(t, n, `1`, get("/reservations/"+book, ""))
	}
	problems, err := loans.Problems(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"", ""}, problems[:2])
	require.Contains(t, problems[2], "the book is lost")
}

func TestFlowSurvivesCrashes(t *testing.T) {
	t.Parallel()
	var s *expense.Service
	list := []modules.Module{expense.Module().With(fx.Populate(&s))}
	modulestest.EachCrash(t, modulestest.InProcess, list, func(t *testing.T, n *modulestest.Node) {
		require.NoError(t, s.Submit(t.Context(), expense.Reimburse, expense.Expense{ID: "hotel", Cents: 9000}))
		require.NoError(t, s.Decide(t.Context(), expense.Decision{Expense: "hotel", IsApproved: true}))
		require.NoError(t, s.Submit(t.Context(), expense.Reimburse, expense.Expense{ID: "taxi", Cents: 2500}))
		n.Advance(t, 15*day) // nobody decides on the taxi
		require.Equal(t, []string{"reserve", "pay"}, s.ActionsOf("hotel"))
		require.Equal(t, []string{"reserve", "release"}, s.ActionsOf("taxi"))
	})
}

func TestFlowsWaitAndUndo(t *testing.T) {
	t.Parallel()
	var s *expense.Service
	n := modulestest.Start(t, modulestest.Strict, []modules.Module{expense.Module().With(fx.Populate(&s))})
	requireRun := func(flow steps.Flow[expense.Expense], id string, want steps.Status, actions ...string) {
		t.Helper()
		status, err := s.Status(t.Context(), flow, id)
		require.NoError(t, err)
		require.Equal(t, want, status)
		require.Equal(t, actions, s.ActionsOf(id))
	}
	require.NoError(t, s.Submit(t.Context(), expense.Lease, expense.Expense{ID: "car", Cents: 900}))
	require.NoError(t, s.Submit(t.Context(), expense.Lease, expense.Expense{ID: "bike", Cents: 100}))
	require.NoError(t, s.Submit(t.Context(), expense.Reimburse, expense.Expense{ID: "lunch", Cents: 100}))
	n.Advance(t, day)
	requireRun(expense.Lease, "car", steps.Waiting, "pay 300")
	requireRun(expense.Lease, "bike", steps.Undone, "apologize")

	require.NoError(t, s.Withdraw(t.Context(), "lunch"))
	n.Advance(t, 0)
	requireRun(expense.Reimburse, "lunch", steps.Undone, "reserve", "release")
	n.Advance(t, 62*day)
	requireRun(expense.Lease, "car", steps.Done, "pay 300", "pay 300", "pay 300", "receipt")
}

func TestTenantsHaveEqualKeys(t *testing.T) {
	t.Parallel()
	n := modulestest.Start(t, modulestest.Wire, []modules.Module{gatewayfx.Module(), userfx.Module(), ledgerfx.Module()})
	_, token := n.SignUp(t, "ada@example.com")
	north, south := uuid.UUID{1}, uuid.UUID{2}
	of := func(tenant uuid.UUID, r modulestest.Request) modulestest.Request {
		r.Header = map[string]string{"X-Tenant": tenant.String(), "Idempotency-Key": "first bill"}
		return r
	}
	for range 2 {
		requireStatus(t, n, http.StatusOK, of(north, post("/bills", token, `{"number":"1001","cents":100}`)))
		requireStatus(t, n, http.StatusOK, of(south, post("/bills", token, `{"number":"1001","cents":200}`)))
	}
	n.Do(t, get("/bills", token)).Problem(t, http.StatusForbidden, "wrong_tenant")
	n.Feed(t, ledger.WasPaid, "payment 1", ledger.Payment{Customer: south, Number: "1001"})
	n.Advance(t, day)
	requireJSON(t, n, `[{"number":"1001","cents":100,"sent":true,"late":true}]`, of(north, get("/bills", token)))
	requireJSON(t, n, `[{"number":"1001","cents":200,"sent":true,"late":false}]`, of(south, get("/bills", token)))
}
