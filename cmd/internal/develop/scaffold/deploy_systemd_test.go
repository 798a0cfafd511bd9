package scaffold

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// installCommand runs install.sh for the folder root, under the strictest umask that root may have.
const installCommand = "umask 077; DESTDIR=root sh deploy/systemd/install.sh bin/built"

func TestInstallKeepsSettingsAndSecrets(t *testing.T) {
	t.Parallel()
	here := commandRunner{dir: writeTestDeployment(t, "shop")}
	_, err := here.run(t, "", "sh", "-c", installCommand)
	require.ErrorContains(t, err, "run make build first")
	require.NoDirExists(t, filepath.Join(here.dir, "root"))

	require.NoError(t, writeFile(filepath.Join(here.dir, "bin/built"), "first"))
	require.NoError(t, writeFile(filepath.Join(here.dir, "holon.yaml"), "smtp: {password: secret}"))
	require.Contains(t, here.mustRun(t, "", "sh", "-c", installCommand+" 2>&1"), "./holon.yaml is not installed")
	for name, want := range map[string]fs.FileMode{
		"usr/local/bin/shop": 0o755, "usr/local/lib/systemd/system/shop.service": 0o644, "usr/local/lib/systemd/system/shop.socket": 0o644,
		"etc/shop": 0o755, "etc/shop/holon.yaml": 0o644, "etc/shop/shop.env": 0o600,
	} {
		info, err := os.Stat(filepath.Join(here.dir, "root", name))
		require.NoError(t, err)
		require.Equal(t, want, info.Mode().Perm(), name)
	}

	edited := []string{"root/etc/shop/holon.yaml", "root/etc/shop/shop.env"}
	for _, name := range append(edited, "bin/built") {
		require.NoError(t, writeFile(filepath.Join(here.dir, name), "second"))
	}
	here.mustRun(t, "", "sh", "-c", installCommand)
	for _, name := range append(edited, "root/usr/local/bin/shop") {
		require.Equal(t, "second", readText(t, here.dir, name), name)
	}
}

// TestSystemdAcceptsEveryProgram covers odd names, and a program without a gateway, whose node would refuse a socket.
func TestSystemdAcceptsEveryProgram(t *testing.T) {
	t.Parallel()
	requireTools(t, "systemd-analyze", "shellcheck")
	for name, all := range testPrograms() {
		here := commandRunner{dir: writeTestDeployment(t, name)}
		require.NoError(t, writeFile(filepath.Join(here.dir, "bin/built"), ""))
		here.mustRun(t, "", "sh", "-c", "shellcheck deploy/systemd/install.sh >&2")
		here.mustRun(t, "", "sh", "-c", installCommand)
		units := here.mustRun(t, "", "ls", "root/usr/local/lib/systemd/system")
		verify := []string{"systemd-analyze", "verify", "--root", filepath.Join(here.dir, "root"), "--recursive-errors=no"}
		here.mustRun(t, "", append(verify, strings.Fields(units)...)...)

		hasGateway := all[0].Name == "gateway"
		service := readText(t, here.dir, "deploy/systemd", serviceName(name)+".service")
		require.Equal(t, hasGateway, strings.Contains(units, ".socket"), name)
		require.Equal(t, hasGateway, strings.Contains(service, ".socket"), name)
		require.NotRegexp(t, `\bholon[^.]`, service, "programs on one machine must share no user or folder")
	}
}

func TestReadmeNamesTheService(t *testing.T) {
	t.Parallel()
	for goModule, service := range map[string]string{"": "my_shop", "example.com/store/v2": "store", "example.com/shop.api": "shop-api"} {
		dir := filepath.Join(t.TempDir(), "my_shop")
		require.NoError(t, WriteProgram(ProgramOptions{Dir: dir, GoModulePath: goModule, FirstModule: "note"}))
		require.Contains(t, readText(t, dir, "README.md"), "enable --now "+service+"\n")
	}
}

func TestGrantsHasTheMakefileOfANewProgram(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "grants")
	require.NoError(t, WriteProgram(ProgramOptions{Dir: dir, FirstModule: "note"}))
	require.Equal(t, readText(t, dir, "Makefile"), readText(t, "../../../../docs/examples/grants/Makefile"))
}
