package loan

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
)

const day = 24 * time.Hour

func start(t *testing.T) (n *modulestest.Node, s *service) {
	t.Parallel()
	n = modulestest.Start(t, modulestest.InProcess, []modules.Module{Module().With(fx.Populate(&s))})
	for _, name := range []string{"ada", "max"} {
		require.NoError(t, s.Lend(t.Context(), Loan{ID: name, Book: "Emma"}, name+"@example.com"))
	}
	return n, s
}

func TestOnlyAnOverdueLoanGetsAReminder(t *testing.T) {
	n, s := start(t)
	require.NoError(t, s.Return(t.Context(), "max"))
	timers, err := n.Events().Timers(t.Context(), IsOverdue.Name, "", 10)
	require.NoError(t, err)
	require.Len(t, timers, 1)
	n.Advance(t, 13*day)
	require.Empty(t, n.Mails(t))

	n.Advance(t, 2*day)
	require.NoError(t, s.remind(t.Context(), Loan{ID: "max"}), "as if the timer had fired just before the return")
	mails := n.Mails(t)
	require.Len(t, mails, 1)
	require.Equal(t, "Please return Emma", mails[0].Text)
	require.Equal(t, []string{"ada@example.com"}, mails[0].To)
}

func TestOldLoansArePurgedAndStayCounted(t *testing.T) {
	n, s := start(t)
	_, err := s.db.ExecContext(t.Context(), `UPDATE loans SET returned_at = $1 WHERE id = 'max'`, time.Now().AddDate(-2, 0, 0))
	require.NoError(t, err)
	n.Advance(t, day)
	var stored, counted int
	require.NoError(t, s.db.QueryRowContext(t.Context(), `SELECT (SELECT count(*) FROM loans), loans FROM totals`).Scan(&stored, &counted))
	require.Equal(t, 1, stored)
	require.Equal(t, 2, counted)
}
