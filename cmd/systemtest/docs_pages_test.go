package systemtest

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/node"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/configs/runtime/loader"
	"holon/docs/examples/catalog"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/testkit/testenv"
)

// TestDocumentedSettingsLoad checks that every example of holon's settings in the manual is a valid configuration.
func TestDocumentedSettingsLoad(t *testing.T) {
	t.Parallel()
	topics := []contract.AnyTopic{contract.Topic[struct{}]{Name: "payment.settled", Schema: 1}}
	payment := modules.New(contract.Contract{Module: "payment", Topics: topics},
		modules.Inbound(topics...),
		modules.Subscribe(contract.Subscriber{Name: "payment.balances", Topics: topics}))
	nats := broker.Watermill{
		Name: "nats",
		Publisher: func(context.Context, broker.WatermillConfig) (message.Publisher, error) {
			return nil, errors.ErrUnsupported
		},
		Subscriber: func(context.Context, broker.WatermillConfig) (message.Subscriber, error) {
			return nil, errors.ErrUnsupported
		},
	}
	added := []contract.AnyTopic{contract.Topic[struct{}]{Name: "note.added", Schema: 1}}
	note := modules.New(contract.Contract{Module: "note", Topics: added}, modules.Public(added...))
	ofTheGuides := []modules.Module{payment, note, catalog.Module(), modules.New(contract.Contract{Module: "app"}), modules.New(contract.Contract{Module: "invite"})}
	p := program.Program{Modules: kernel.OpenAll(append(standardModules(), ofTheGuides...)...), Brokers: append(brokers(), nats.Kind())}
	pages, err := filepath.Glob("../../docs/*.md")
	require.NoError(t, err)
	reference, err := filepath.Glob("../../docs/reference/*.md")
	require.NoError(t, err)
	brokersLoaded := 0
	for _, name := range slices.Concat(pages, reference) {
		page, err := os.ReadFile(name)
		require.NoError(t, err)
		for _, example := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllSubmatch(page, -1) {
			if regexp.MustCompile(`kind: Kustomization|http_sd_configs:|^services:\n  (proxy|postgres):`).Match(example[1]) {
				continue // a file for another program
			}
			file := filepath.Join(t.TempDir(), "holon.yaml")
			require.NoError(t, os.WriteFile(file, example[1], 0o600))
			s, err := settings.LoadFrom(p, loader.Sources{File: file, Env: []string{"HOLON_SMTP_PASSWORD=x"}})
			require.NoError(t, err, name)
			brokersLoaded += len(s.Outlets) + len(s.Inlets)
		}
	}
	require.Positive(t, brokersLoaded)
}

// TestEveryBuiltInKindHasItsHint checks that a program without a built-in kind of broker names the package to import.
func TestEveryBuiltInKindHasItsHint(t *testing.T) {
	t.Parallel()
	for i, kind := range brokers() {
		others := slices.Delete(brokers(), i, i+1)
		sources := loader.Sources{File: "none", Env: []string{"HOLON_OUTLETS_A_" + strings.ToUpper(kind.Name) + "_URL=x"}}
		_, err := settings.LoadFrom(program.Program{Modules: kernel.OpenAll(standardModules()...), Brokers: others}, sources)
		require.ErrorContains(t, err, "holon/modules/broker/"+kind.Name)
	}
}

var databaseBlock = regexp.MustCompile("(?s)<!-- database -->\n```console\n(.*?)```")

// TestDatabasePage checks that the commands of docs/database.md print what the page shows.
func TestDatabasePage(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	server, err := url.Parse(postgrestest.Start(t).Database(t))
	require.NoError(t, err)
	blocks := parseConsoleBlocks(t, databaseBlock, readPage(t, "docs/database.md"))
	require.Len(t, blocks, 2)
	dir := t.TempDir()
	here := func(line string) string {
		line = strings.ReplaceAll(strings.TrimSpace(line), "postgres@127.0.0.1:5432", server.User.Username()+"@"+server.Host+"/postgres")
		return strings.ReplaceAll(line, "127.0.0.1:5432", server.Host)
	}

	sh := openShell(t, fakeCheckout(t))
	for _, c := range blocks[0].commands {
		// The role that the page creates exists already on the test's server.
		want := strings.ReplaceAll(c.output, "made role holon\n", "")
		require.Equal(t, maskOutput(want), maskOutput(sh.run(here(c.line))), "%s", c.line)
	}
	var gossip, addr string
	for i, c := range blocks[1].commands {
		if example, given := strings.CutPrefix(strings.TrimSpace(c.line), "./bin/holon run --config "); given {
			text, err := os.ReadFile(filepath.Join("..", "..", example))
			require.NoError(t, err)
			file := filepath.Join(t.TempDir(), "holon.yaml")
			require.NoError(t, os.WriteFile(file, []byte(strings.ReplaceAll(here(string(text)), "127.0.0.1:7946", gossip)), 0o600))
			start(t, dir, "--config", file, "--name", "d"+strconv.Itoa(i))
			continue
		}
		line := strings.Replace(here(strings.TrimPrefix(c.line, "./bin/holon run ")), "127.0.0.1:7946", gossip, 1)
		node := start(t, dir, append(strings.Fields(line), "--http-addr", "127.0.0.1:0", "--name", "d"+strconv.Itoa(i))...)
		if i == 0 {
			gossip, addr = node.GossipAddr(), strings.TrimPrefix(node.URL, "http://")
		}
	}
	for _, c := range tutorialBlocks(t)[0].commands {
		require.Equal(t, maskOutput(c.output), maskOutput(sh.run(strings.ReplaceAll(strings.TrimSpace(c.line), "127.0.0.1:8080", addr))), "%s", c.line)
	}
	sh.close()
}

var paymentsBlock = regexp.MustCompile("(?s)<!-- payments -->\n```console\n(.*?)```")

// TestTutorialPayment checks that the commands of the payment in docs/tutorial.md print what the page shows.
func TestTutorialPayment(t *testing.T) {
	testenv.Deep(t)
	source, err := filepath.Abs(filepath.Join("..", ".."))
	require.NoError(t, err)
	raw, err := os.ReadFile(filepath.Join(source, "docs", "tutorial.md"))
	require.NoError(t, err)
	blocks := parseConsoleBlocks(t, paymentsBlock, string(raw))
	require.Len(t, blocks, 5)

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
	for _, c := range blocks[0].commands { // their output is progress text, which is not compared
		output := sh.run(here(c.line) + " && echo it is done")
		require.Contains(t, output, "it is done", "%s", c.line)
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
	for _, c := range slices.Concat(tutorialBlocks(t)[0].commands[:2], blocks[2].commands) {
		require.Equal(t, maskOutput(c.output), maskOutput(sh.run(here(c.line))), "%s", c.line)
	}
	knows := func(what string) {
		t.Helper()
		require.Eventually(t, func() bool { return strings.Contains(sh.run(here("curl -s 127.0.0.1:9090/payments")), what) }, time.Minute, 20*time.Millisecond)
	}
	knows(`"reserved":true,"captured":false`)
	require.Equal(t, "kill -9 $(pgrep -x shop)\n", blocks[3].commands[0].line)
	node.Kill()
	node = shop(blocks[3].commands[1].line)
	knows(`"captured":true`)
	for _, c := range blocks[4].commands {
		require.Equal(t, maskOutput(c.output), maskOutput(sh.run(here(c.line))), "%s", c.line)
	}
	sh.close()
	node.Stop()
}

// TestLimitsPage checks that the table in docs/limits.md matches a node's default limits, and that every metric in it exists.
func TestLimitsPage(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	_, table, found := strings.Cut(readPage(t, "docs/limits.md"), "<!-- limits -->\n")
	require.True(t, found)
	table, _, _ = strings.Cut(table, "\n\n")
	s, err := settings.LoadFrom(testedProgram, loader.Sources{File: "none"})
	require.NoError(t, err)
	rows := []string{"| limit | default | beyond it | counted by |", "|---|---|---|---|"}
	limits := node.ListLimits(httpapi.DefaultLimits(), s)
	for _, l := range limits {
		now := l.Now
		if l.Name == "user.hashes" {
			require.Equal(t, fmt.Sprint(runtime.GOMAXPROCS(0)), now)
			now = "one for each core"
		}
		name := "`" + l.Setting + "`"
		if l.Setting == "" {
			name = l.Name
		}
		rows = append(rows, fmt.Sprintf("| %s | %s | %s | `%s` |", name, now, l.Refusal, l.Metric))
	}
	require.Equal(t, strings.Join(rows, "\n"), table, "copy the rows into docs/limits.md")

	node := start(t, t.TempDir())
	(&apiClient{t: t, url: node.URL}).register("ada@example.com")
	metrics := string((&apiClient{t: t, url: "http://" + node.Admin}).expect(200, "GET", "/metrics", "").body)
	for _, l := range limits {
		name, label, _ := strings.Cut(l.Metric, "{")
		require.Contains(t, metrics, "\n"+name+"{", l.Name)
		if name == "holon_http_refused_total" {
			require.Contains(t, metrics, "\n"+name+"{"+label, l.Name)
		}
	}
}
