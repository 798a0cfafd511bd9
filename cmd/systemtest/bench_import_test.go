package systemtest

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
)

// BenchmarkImport measures `holon user import` for a CSV file of 100,000 accounts with bcrypt hashes, until the order module has handled
// the last event. A dry run comes first and is not timed: it makes PostgreSQL plan the import's queries while the table is empty.
func BenchmarkImport(b *testing.B) {
	const accounts = 100_000
	csv := bytes.NewBufferString("id,email,name,password_hash,email_verified,created_at\n")
	for i := range accounts {
		fmt.Fprintf(csv, "%s,user%d@example.com,User %[2]d,$2b$10$%s,true,2021-03-04 05:06:07\n", uuid.New(), i, strings.Repeat("a", 53))
	}
	file := filepath.Join(b.TempDir(), "users.csv")
	require.NoError(b, os.WriteFile(file, csv.Bytes(), 0o600))
	for _, engine := range []string{"sqlite", "postgres"} {
		b.Run(engine, func(b *testing.B) {
			for range b.N {
				b.StopTimer()
				var flags []string
				if engine == "postgres" {
					flags = []string{"--database", postgrestest.Database(b)}
				}
				node := start(b, b.TempDir(), flags...)
				command := []string{"user", "import", file, "--config", "none", "--data-dir", node.Dir}
				runBinary(b, binary, append(command, "--dry-run")...)
				b.StartTimer()
				out := runBinary(b, binary, command...)
				node.AwaitEventsDelivered()
				b.StopTimer()
				require.Contains(b, string(out), fmt.Sprint(accounts, " created"))
				b.ReportMetric(float64(residentMemory(b, node.PID()))/1e6, "node-MB")
				node.Stop()
			}
		})
	}
}
