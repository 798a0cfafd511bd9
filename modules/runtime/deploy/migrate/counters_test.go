package migrate_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/storagetest"
)

func TestRebuiltTableKeepsItsCounter(t *testing.T) {
	t.Parallel()
	const (
		create  = "-- +holon portable\nCREATE TABLE posts (id bigserial PRIMARY KEY);\n"
		fill    = "INSERT INTO posts VALUES (7), (100);\nDELETE FROM posts WHERE id = 100;\n"
		copyNew = "-- +holon portable\nCREATE TABLE new (id bigserial PRIMARY KEY);\nINSERT INTO new SELECT * FROM posts;\n"
		drop    = "DROP TABLE posts;\n"
		rename  = "ALTER TABLE new RENAME TO Posts;\n"
		setAway = "ALTER TABLE posts RENAME TO old;\n"
		copyOld = "INSERT INTO posts SELECT id FROM old;\nDROP TABLE old;\n"
	)
	for name, c := range map[string]struct {
		files  []string
		nextID string
	}{
		"in one file":            {[]string{copyNew + drop + rename}, "101"},
		"in two files":           {[]string{copyNew + drop, rename}, "101"},
		"renamed first":          {[]string{setAway + create, copyOld}, "101"},
		"without rows":           {[]string{"DELETE FROM posts;", copyNew + drop + rename}, "101"},
		"without a transaction":  {[]string{noTransaction + copyNew + drop + rename + "VACUUM;"}, "101"},
		"a new table, no copy":   {[]string{drop + create}, "1"},
		"the author sets it too": {[]string{"UPDATE sqlite_sequence SET seq = 50 WHERE name = 'posts';", "SELECT 1;"}, "51"},
	} {
		t.Run(name, func(t *testing.T) {
			p := library(storagetest.Params(t.TempDir()), "", append([]string{create + fill}, c.files...)...)
			id, err := queryOnWriter(t, p, "INSERT INTO posts DEFAULT VALUES RETURNING id")
			require.NoError(t, err)
			require.Equal(t, c.nextID, id)
		})
	}
}
