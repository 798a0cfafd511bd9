//go:build linux

package systemtest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

// TestMovePageOnOneMachine follows docs/move.md there and back while customers order.
func TestMovePageOnOneMachine(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	o := newOperator(t)
	o.run("--name a")
	o.open()
	out := o.follow(procedure(t, "move.md", "On one machine")[0])
	require.Regexp(t, `gateway → order +calls +[\d.]+/s +crosses the network`, out)
	require.Regexp(t, `(?s)order runs on node b.*back: holon move order --to a.*order runs on node a`, out)

	require.Contains(t, o.enter(exit.OK, "holon move order --to a"), "order runs on node a already")
	require.Contains(t, o.enter(exit.Usage, "holon move ordre --to b"), "did you mean order?")
	require.Contains(t, o.enter(exit.Failed, "holon move order --to c"), "holon run --name c -m none --join 127.0.0.1:")
	require.Regexp(t, `^b\n:4\n`, o.enter(exit.OK, "holon __complete move order --to ''"))
	o.check()
}

// TestMovePageToAnotherMachine gives the target a data dir of its own, loses that, and goes back to the copy that the source has kept.
func TestMovePageToAnotherMachine(t *testing.T) {
	manual(t)
	o := newOperator(t)
	o.run("--name a")
	o.open()
	commands := procedure(t, "move.md", "To another machine")[0]
	token := regexp.MustCompile(`hln1\.\S+`).FindString(o.follow(commands[:1]))
	o.means("--listen auto --join 10.0.0.5 --token TOKEN", "--data-dir "+filepath.Join(o.home, "b")+joined+" --token "+token)
	var out string
	o.loss.backup = during(func() { out = o.follow(commands[1:]) })
	require.Regexp(t, `order runs on node b: .* moved in .*, and calls waited .* at most\n  node a keeps the old copy in .*moved/order`, out)
	require.Contains(t, o.enter(exit.OK, "holon describe"), "order was moved to node b")

	force := procedure(t, "move.md", "A machine is gone for good")[0]
	o.enter(exit.Failed, force[0])
	o.serve() // these orders must be lost
	o.loss.stop = during(func() { o.nodes["b"].Stop() })
	require.Contains(t, o.enter(exit.OK, force[0]), "order runs on node a now")
	o.check()
}

// TestSplitPage follows docs/split.md from the meter over chaos, with the page's two scripts, to the move.
func TestSplitPage(t *testing.T) {
	testenv.Proof(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	needs(t, "curl", "jq")
	o := newOperator(t)
	if !testenv.Proving() {
		o.means("--for 2m", "--for 2s --faults restart")
	}
	// The customers come later, so that they do not order all through the run of chaos.
	blocks := procedure(t, "split.md", "2. Make it fail")
	for i, name := range []string{"load.sh", "check.sh"} {
		require.NoError(t, os.WriteFile(filepath.Join(o.home, name), []byte(strings.Join(blocks[i+1], "\n")+"\n"), 0o700))
	}
	require.Regexp(t, `(?s)[1-9]\d* orders confirmed.*restart:order.*no findings`, o.enter(exit.OK, blocks[0][0]))

	o.run("--name a")
	o.open()
	require.Regexp(t, `(?m)^POST /orders .* order\b`, o.follow(procedure(t, "split.md", "1. Measure the calls")[0]))
	require.Contains(t, o.follow(procedure(t, "split.md", "3. Move the module")[0]), "order runs on node b")
	o.check()
}
