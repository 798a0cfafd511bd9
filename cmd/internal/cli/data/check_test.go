package data

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/deploy/migrate"
)

// A script may go on if check cannot read the data, so a wrong file must not look like that.
func TestCheckFailsForSkippedMigration(t *testing.T) {
	t.Parallel()
	message, code := exit.MessageAndCode(cannotCheck(migrate.CheckFiles(fstest.MapFS{"00001_shop.SQL": {}})))
	require.Equal(t, exit.Failed, code)
	require.Contains(t, message, "00001_shop.SQL")
}
