package systemtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/modulestest/testenv"
)

var paymentsBlock = regexp.MustCompile("(?s)<!-- payments -->\n```console\n(.*?)```")

// TestPaymentsPage types the commands of docs/payments.md and compares what they print.
func TestPaymentsPage(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	source, err := filepath.Abs(filepath.Join("..", ".."))
	require.NoError(t, err)
	raw, err := os.ReadFile(filepath.Join(source, "docs", "payments.md"))
	require.NoError(t, err)
	page := string(raw)
	blocks := blocksOf(t, paymentsBlock, page)
	require.Len(t, blocks, 5)
	_, code, found := strings.Cut(page, "```go\n")
	require.True(t, found)
	code, _, _ = strings.Cut(code, "```")
	shown, err := os.ReadFile(filepath.Join(source, "cmd", "shop", "payment", "payment.go"))
	require.NoError(t, err)
	require.Contains(t, string(shown), code, "copy it into the page")

	home := t.TempDir()
	in := filepath.Join(home, "holon")
	require.NoError(t, os.MkdirAll(filepath.Join(in, "bin"), 0o755))
	require.NoError(t, os.Symlink(binary, filepath.Join(in, "bin", "holon")))
	bank, addr := nodetest.ReserveAddr(t), nodetest.ReserveAddr(t)
	here := func(line string) string {
		return strings.NewReplacer("--from .", "--from "+source, "docs/examples/shop", source+"/docs/examples/shop", "127.0.0.1:8080", addr, "127.0.0.1:9090", bank).
			Replace(strings.TrimSpace(line))
	}
	sh := openShell(t, in, "GOFLAGS=-mod=mod "+os.Getenv("GOFLAGS"))
	for _, c := range blocks[0].commands { // Go and holon tell what they do
		said := sh.run(here(c.line) + " && echo it is done")
		require.Contains(t, said, "it is done", "%s", c.line)
	}

	t.Parallel()
	require.Equal(t, "./teller\n", blocks[1].commands[0].line)
	spawn(t, exec.Command(filepath.Join(home, "shop", "teller"), "--addr", bank, "--silent", "5s"))
	data := t.TempDir()
	shop := func(line string) *process {
		require.Equal(t, "./shop run\n", line)
		return startProgram(t, nodetest.Program{Path: filepath.Join(home, "shop", "shop"), Env: []string{"HOLON_PAYMENT_BANK=http://" + bank}},
			data, "--http-addr", addr)
	}
	node := shop(blocks[1].commands[1].line)
	for _, c := range slices.Concat(readmeJourney(t)[0].commands[:2], blocks[2].commands) {
		require.Equal(t, steady(c.output), steady(sh.run(here(c.line))), "%s", c.line)
	}
	knows := func(what string) {
		t.Helper()
		require.Eventually(t, func() bool { return strings.Contains(sh.run(here("curl -s 127.0.0.1:9090/payments")), what) }, time.Minute, 20*time.Millisecond)
	}
	knows(`"reserved":true,"captured":false`)
	require.Equal(t, "kill -9 $(pidof shop)\n", blocks[3].commands[0].line)
	node.Kill()
	node = shop(blocks[3].commands[1].line)
	knows(`"captured":true`)
	for _, c := range blocks[4].commands {
		require.Equal(t, steady(c.output), steady(sh.run(here(c.line))), "%s", c.line)
	}
	sh.end()
	node.Stop()
}
