package eventlog_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestEveryTableSortsByBytes keeps a new table from getting the database's collation.
func TestEveryTableSortsByBytes(t *testing.T) {
	t.Parallel()
	list, err := os.ReadFile("migrations/bytewise.txt")
	require.NoError(t, err)
	files, err := filepath.Glob("migrations/postgres/*.sql")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	withText := regexp.MustCompile(`CREATE TABLE (?:IF NOT EXISTS )?(\w+) [^;]* text\b`)
	for _, file := range files {
		migration, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, table := range withText.FindAllStringSubmatch(string(migration), -1) {
			require.Contains(t, strings.Split(string(list), "\n"), table[1], "add the table of %s to migrations/bytewise.txt", file)
		}
	}
}
