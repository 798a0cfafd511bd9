package systemtest

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
)

var commandBlock = regexp.MustCompile("(?s)```(sh|console)\n(.*?)```")

// documentedCommands returns the commands under a heading of a page in docs, block by block, without prompts, comments and output.
func documentedCommands(t *testing.T, page, heading string) (blocks [][]string) {
	t.Helper()
	_, section, found := strings.Cut(readPage(t, "docs/"+page), "# "+heading+"\n")
	require.True(t, found, "%s has no heading %q", page, heading)
	section, _, _ = strings.Cut(section, "\n##")
	for _, block := range commandBlock.FindAllStringSubmatch(section, -1) {
		var commands []string
		for line := range strings.Lines(strings.ReplaceAll(block[2], "\\\n", "")) {
			line, prompted := strings.CutPrefix(line, "$ ")
			if line, _, _ = strings.Cut(line, " # "); prompted || block[1] == "sh" {
				commands = append(commands, strings.TrimSpace(line))
			}
		}
		blocks = append(blocks, commands)
	}
	require.NotEmpty(t, blocks, "%s has no commands under %q", page, heading)
	return blocks
}

// operator runs the commands of the docs in a shell while an order load runs. Its folder has the default data dir, and stands in for
// /backups and /usr/local/bin.
type operator struct {
	t         *testing.T
	home, dir string
	sh        *shell
	// replacements are pairs of a text in the docs and the text to run in its place. Those that were added later win.
	replacements []string
	nodes        map[string]*process
	// prepare changes the command of each node before it runs; it may be nil.
	prepare func(*exec.Cmd)
	// gateway is the URL of the gateway that started last.
	gateway string
	// load is nil until startOrders.
	load *orderLoad
	// loss is what the test's restore must undo. It is zero while nothing may be lost.
	loss restoreLoss
}

func newOperator(t *testing.T) *operator {
	t.Helper()
	return newOperatorIn(t, t.TempDir())
}

func newOperatorIn(t *testing.T, home string) *operator {
	t.Helper()
	o := &operator{t: t, home: home, dir: filepath.Join(home, "holon-data"), nodes: map[string]*process{}}
	bin, backups := filepath.Join(home, "bin"), filepath.Join(home, "backups")
	require.NoError(t, os.Mkdir(bin, 0o755))
	require.NoError(t, os.Mkdir(backups, 0o755))
	require.NoError(t, os.Symlink(binary, filepath.Join(bin, "holon")))
	o.substitute("sudo ", "", " /backups/", " "+backups+"/", "/usr/local/bin", bin)
	o.sh = openShell(t, home, "PATH="+bin+":"+os.Getenv("PATH"), "GORACE=atexit_sleep_ms=0")
	t.Cleanup(func() { _ = o.sh.cmd.Wait() }) // the test's context has ended it
	return o
}

// substitute adds pairs of a text in the docs and the text to run in its place.
func (o *operator) substitute(words ...string) { o.replacements = slices.Concat(words, o.replacements) }

// runCommands runs the commands of a block, each of which must succeed, and returns their output. While the load runs, it waits for
// orders before each command and after the last.
func (o *operator) runCommands(commands []string) (printed string) {
	o.t.Helper()
	for _, line := range commands {
		o.awaitTraffic()
		printed += o.runCommand(exit.OK, line)
	}
	o.awaitTraffic()
	return printed
}

// runTimed runs a block of one command, and returns when it ran.
func (o *operator) runTimed(commands []string) period {
	o.t.Helper()
	require.Len(o.t, commands, 1)
	o.awaitTraffic()
	defer o.awaitTraffic()
	return timed(func() { o.runCommand(exit.OK, commands[0]) })
}

// runCommand runs a command, requires an exit code, and returns the output. holon run is started as a separate process.
func (o *operator) runCommand(code int, line string) string {
	o.t.Helper()
	line = strings.NewReplacer(o.replacements...).Replace(line)
	if flags, ok := strings.CutPrefix(line, "holon run "); ok {
		p := o.launch(strings.Fields(flags)...)
		if code == exit.OK {
			o.awaitNode(p)
			return p.AwaitOutput("node ready")
		}
		require.Equal(o.t, code, p.Wait(), "%s: %s", line, p)
		return p.FinalOutput()
	}
	defer o.speedUpOrders()()
	out := o.sh.expect(code, line)
	if words := strings.Fields(line); slices.Contains(words, "drain") && slices.Contains(words, "--exit") {
		require.Equal(o.t, exit.OK, o.nodes[words[2]].Wait())
	}
	return out
}

// joinFlags make a node join the nodes that run.
const joinFlags = " --join 127.0.0.1:7946"

// startNode starts a node with these flags.
func (o *operator) startNode(flags string) {
	o.t.Helper()
	o.runCommand(exit.OK, "holon run "+flags)
}

// launch starts the installed binary on free ports. The default gossip address stands for that of a node which runs.
func (o *operator) launch(flags ...string) *process {
	o.t.Helper()
	dir := o.dir
	if i := slices.Index(flags, "--data-dir"); i >= 0 {
		dir = flags[i+1]
	}
	if i := slices.Index(flags, "127.0.0.1:7946"); i >= 0 {
		flags[i] = o.running()[0].GossipAddr()
	}
	installed := nodetest.Program{Path: filepath.Join(o.home, "bin", "holon"), Prepare: o.prepare}
	return &process{installed.StartWithoutWaiting(o.t, dir, append(flags, "--http-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0")...), o.t}
}

// awaitNode waits until a node has started. If it has the gateway, the load is sent there.
func (o *operator) awaitNode(p *process) {
	o.t.Helper()
	p.AwaitStarted()
	o.nodes[p.Name] = p
	if p.runs("gateway") {
		if o.gateway = p.URL; o.load != nil {
			o.load.setGateway(p.URL)
		}
	}
}

// runs reports whether the node was started with a module.
func (p *process) runs(module string) bool {
	i := slices.Index(p.Cmd.Args, "-m")
	return i < 0 || slices.Contains(strings.Split(p.Cmd.Args[i+1], ","), module)
}

// running returns the nodes that have not exited, sorted by name.
func (o *operator) running() (nodes []*process) {
	for _, p := range o.nodes {
		if !p.Exited() {
			nodes = append(nodes, p)
		}
	}
	slices.SortFunc(nodes, func(a, b *process) int { return cmp.Compare(a.Name, b.Name) })
	return nodes
}

// The load is fast during commands and while a test waits for orders. Otherwise it leaves the CPU to nodes that start.
const slowOrderRate, fastOrderRate = 15, 150

// startOrders starts the load.
func (o *operator) startOrders() {
	o.t.Helper()
	o.load = startLoad(o.t, loadOptions{perSecond: slowOrderRate, maxClients: 4, allowMissingOrders: true}, o.gateway)
}

// speedUpOrders raises the rate of the load, if there is one, until done is called.
func (o *operator) speedUpOrders() (done func()) {
	if o.load == nil {
		return func() {}
	}
	o.load.setRate(fastOrderRate)
	return func() { o.load.setRate(slowOrderRate) }
}

// awaitOrders waits for n more orders, if there is a load.
func (o *operator) awaitOrders(n int) {
	o.t.Helper()
	if o.load != nil {
		defer o.speedUpOrders()()
		o.load.awaitOrders(n)
	}
}

// withLoadPaused calls do while no request is in progress.
func (o *operator) withLoadPaused(do func()) {
	o.load.stop()
	do()
	o.load.start()
}

// awaitTraffic waits for a few more orders, unless a module that they need does not run.
func (o *operator) awaitTraffic() {
	o.t.Helper()
	for _, module := range []string{"gateway", "user", "order"} {
		if !slices.ContainsFunc(o.running(), func(p *process) bool { return p.runs(module) }) {
			return
		}
	}
	o.awaitOrders(8)
}

// stopAndVerify stops the load, and requires that every acknowledged order is stored and counted, except for o.loss.
func (o *operator) stopAndVerify() {
	o.t.Helper()
	o.awaitTraffic()
	o.load.stop()
	o.requireSettled()
}

// requireSettled is the check of stopAndVerify. No request may be in progress.
func (o *operator) requireSettled() {
	o.t.Helper()
	for _, p := range o.running() {
		p.AwaitEventsDelivered()
	}
	o.load.awaitCounts() // the nodes may still be comparing their modules
	o.load.requireExactAfter(o.loss, o.running()...)
}
