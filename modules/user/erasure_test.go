package user_test

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-smtp"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/messaging/mailer/smtptest"
	"holon/modules/storage"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
)

// tablesWith returns the names of the tables in which any value contains a marker, in any case.
func tablesWith(t *testing.T, db *sql.DB, listTables, marker string) (found []string) {
	t.Helper()
	tables, err := storage.Select(t.Context(), db, func(name *string) []any { return []any{name} }, listTables)
	require.NoError(t, err)
	for _, table := range tables {
		if strings.Contains(strings.ToLower(dumpTable(t, db, table)), marker) {
			found = append(found, table)
		}
	}
	slices.Sort(found)
	return found
}

func dumpTable(t *testing.T, db *sql.DB, table string) string {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), `SELECT * FROM `+table)
	require.NoError(t, err)
	defer rows.Close()
	columns, err := rows.Columns()
	require.NoError(t, err)
	var text strings.Builder
	for rows.Next() {
		values := make([]any, len(columns))
		for i := range values {
			values[i] = new(any)
		}
		require.NoError(t, rows.Scan(values...))
		for _, v := range values {
			fmt.Fprintf(&text, "%s\n", *v.(*any))
		}
	}
	require.NoError(t, rows.Err())
	return text.String()
}

func TestDeletedAccountLeavesNoNameOrAddress(t *testing.T) {
	t.Parallel()
	for listTables, mode := range map[string]modulestest.Mode{
		`SELECT name FROM sqlite_schema WHERE type = 'table'`:             modulestest.InProcess,
		`SELECT tablename::text FROM pg_tables WHERE schemaname = 'user'`: modulestest.InProcess.OnPostgres(),
	} {
		t.Run(mode.Name, func(t *testing.T) {
			t.Parallel()
			const marker = "lovelace"
			const address = marker + "@example.com"
			server := smtptest.Start(t, smtptest.Config{Refuse: func(m smtptest.Message) error {
				return &smtp.SMTPError{Code: 451, Message: "try later for " + m.To}
			}})
			var db *sql.DB
			n := modulestest.Start(t, mode, []modules.Module{userfx.Module().With(fx.Populate(&db))},
				modulestest.MailServer(server.Addr, "shop@example.com"),
				mailSettings(func(s *userfx.MailSettings) { s.URL, s.Verify = "https://shop.test/", "send" }))
			ada, err := public(n).Register(t.Context(), user.RegisterRequest{Name: "Ada Lovelace", Email: address, Password: password})
			require.NoError(t, err)
			self := modulestest.As(t, ada.ID)
			_, err = public(n).Login(t.Context(), user.LoginRequest{Email: address, Password: "a wrong password"})
			require.Error(t, err)
			login(t, n, address)
			_, err = operator(n).CreateAPIKey(t.Context(), user.CreateAPIKeyRequest{Email: address, Name: marker, Scopes: []string{"module:user"}})
			require.NoError(t, err)
			_, err = public(n).Update(self, user.UpdateRequest{ID: ada.ID, Email: new(marker + "@example.org"), CurrentPassword: password})
			require.NoError(t, err)
			_, err = modulestest.Client[user.Links](n, "user", contract.Gateway).RequestReset(t.Context(), user.LinkRequest{Email: address})
			require.NoError(t, err)
			require.Eventually(t, func() bool {
				var untried int
				err := db.QueryRowContext(t.Context(), `SELECT count(*) FROM mail_queue WHERE failure = ''`).Scan(&untried)
				return err == nil && untried == 0
			}, time.Minute, 10*time.Millisecond)
			require.Subset(t, tablesWith(t, db, listTables, marker), []string{"accounts", "api_keys", "mail_links", "mail_queue"})

			_, err = public(n).Delete(self, user.DeleteRequest{ID: ada.ID})
			require.NoError(t, err)
			require.Empty(t, tablesWith(t, db, listTables, marker))
		})
	}
}
