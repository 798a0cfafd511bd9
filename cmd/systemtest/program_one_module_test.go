package systemtest

import (
	"io"
	"net/http"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/program"
	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

// pagesProgram returns a program with one HTTP module, and the given others.
func pagesProgram(others ...modules.Module) program.Program {
	return program.Program{Name: "shop", Version: "2.0", Modules: kernel.OpenAll(append(others, modules.New(contract.Contract{Module: "pages", Major: 2}, modules.About("the shop"),
		modules.Handler(modules.HTTP{
			Version: "2.0.1", Prefix: "/", Access: web.Public,
			Handler: func() http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, "page "+r.URL.Path) })
			},
		})))...)}
}

// TestProgramOfOneModule checks that a program works without the built-in modules, with or without a gateway. A command that needs a
// missing module must name it.
func TestProgramOfOneModule(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	for name, gateway := range map[string]bool{"shop": true, "shop-alone": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path, err := exec.LookPath(name)
			require.NoError(t, err)
			dir := t.TempDir()
			node := startBinary(t, path, dir)
			if gateway {
				require.Equal(t, "page /about", string((&apiClient{t: t, url: node.URL}).expect(200, "GET", "/about", "").body))
			}
			type line struct {
				code int
				args []string
				says string
			}
			lines := []line{
				{0, []string{"describe"}, "pages"},
				{0, []string{"members"}, "pages"},
				{0, []string{"drain", "--dry-run"}, "pages"},
				{0, []string{"events", "ls"}, "no such events"},
				{1, []string{"user", "promote", "ada@example.com"}, "shop user promote needs the module user, which this program does not have"},
				{1, []string{"apikey", "ls"}, "shop apikey ls needs the module user"},
				{1, []string{"why-not-ready"}, "shop why-not-ready needs the module registry"},
				{64, []string{"statsu"}, "shop --help"},
			}
			if gateway {
				lines = append(lines, line{0, []string{"explain", "GET", "/about"}, "pages"}, line{0, []string{"routes", "ls"}, ""}, line{0, []string{"openapi"}, "openapi"})
			} else {
				lines = append(lines, line{1, []string{"explain", "GET", "/about"}, "needs the module gateway"})
			}
			for _, l := range lines {
				c := exec.CommandContext(t.Context(), path, append(l.args, "--config", "none", "--data-dir", dir)...)
				c.Env, c.Dir = nodetest.CleanEnv(), dir
				if l.code == 64 {
					c.Args = append(c.Args[:1], l.args...)
				}
				out, _ := c.CombinedOutput()
				require.Equal(t, l.code, c.ProcessState.ExitCode(), "%v: %s", l.args, out)
				require.Contains(t, string(out), l.says)
				require.NotRegexp(t, `(?m)(^|\s)holon( |:)`, string(out), "it has another name")
			}
		})
	}
}
