package systemtest

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
	"holon/modules/storage"
)

func TestCompactVerb(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	ada := &person{t: t, url: node.URL}
	id := ada.register("ada@example.com")
	try := func(code int, args ...string) string {
		t.Helper()
		var out lockedBuffer
		args = append([]string{"compact", "--data-dir", dir, "--config", "none"}, args...)
		require.Equal(t, code, cli.Run(t.Context(), args, program.Environment{Program: tested, Out: &out, Err: &out}), "%s", &out)
		return out.String()
	}
	require.Contains(t, try(exit.InUse), "stop node n1")
	node.Stop()

	var done []storage.Compacted
	require.NoError(t, json.Unmarshal([]byte(try(exit.OK, "-o", "json")), &done))
	require.Len(t, done, 2)
	require.Equal(t, "order", done[0].Module)
	require.Positive(t, done[0].After)
	require.Regexp(t, `MODULE +BEFORE +AFTER\nuser +\d`, try(exit.OK, "--only", "user"))
	require.Contains(t, try(exit.Failed, "--only", "gateway"), "holon compact --only order,user")
	require.Contains(t, try(exit.Failed, "--data-dir", filepath.Join(dir, "nodes")), "no module has data in")

	node = start(t, dir)
	ada.url = node.URL
	ada.ask(200, "GET", "/users/"+id, "")
}
