package start_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/program/programtest"
	"holon/cmd/internal/terminal/exit"
)

func TestDevBeforeItBuilds(t *testing.T) {
	t.Parallel()
	for _, l := range []struct {
		code int
		args []string
		says string
	}{
		{exit.OK, []string{"--plan"}, `{"modules":["registry","user","order","gateway"],"http":"127.0.0.1:8080","data_dir":"./holon-data"`},
		{exit.OK, []string{"--plan", "-m", "user"}, `{"modules":["user"],"http":""`},
		{exit.Config, []string{"--plan", "-m", "usr"}, "did you mean"},
		{exit.Config, []string{"--http-addr", "nowhere"}, "--http-addr"},
		{exit.Usage, []string{"--split", "--name", "n1"}, "does not take --name"},
	} {
		var out bytes.Buffer
		code := cli.Run(t.Context(), append([]string{"dev", "--config=none"}, l.args...), program.CommandEnvironment{Program: programtest.BuiltInProgram(), Out: &out, Err: &out})
		require.Equal(t, l.code, code, "%v: %s", l.args, &out)
		require.Contains(t, out.String(), l.says)
	}
}
