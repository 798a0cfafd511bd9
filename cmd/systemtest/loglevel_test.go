package systemtest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

func TestLogLevelVerb(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir, "--log-level", "warn")
	verb := func(code int, args ...string) string {
		t.Helper()
		var out lockedBuffer
		args = append([]string{"log-level"}, append(args, "--config", "none", "--data-dir", dir)...)
		require.Equal(t, code, cli.Run(t.Context(), args, program.Environment{Program: tested, Out: &out, Err: &out}), "%s", &out)
		return out.String()
	}
	require.Equal(t, "node n1 logs at warn\n", verb(0))
	require.Regexp(t, `^node n1 logs at debug until \d\d:\d\d:\d\d, then at warn\n$`, verb(0, "debug", "--for", "10m"))
	(&person{t: t, url: node.URL}).ask(200, "GET", "/health", "")
	node.AwaitOutput("request answered")
	require.Equal(t, "node n1 logs at error\n", verb(0, "error"))
	require.Contains(t, verb(exit.Usage, "loud"), `unknown log level "loud"`)
	require.Contains(t, verb(exit.Usage, "--for", "1m"), "--for needs a LEVEL")
	require.Contains(t, verb(exit.Failed, "debug", "--for", "48h"), "up to 24h")
	admin := &person{t: t, url: "http://" + node.Admin}
	admin.ask(401, "POST", "/log-level", `{"level":"debug"}`)
	admin.ask(200, "GET", "/log-level", "")
}
