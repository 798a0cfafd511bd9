//go:build linux

package main

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/exit"
)

// TestMovePageOnOneMachine follows docs/move.md there and back while customers order.
func TestMovePageOnOneMachine(t *testing.T) {
	manual(t)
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
	o.loss.stop = during(func() { o.nodes["b"].stop() })
	require.Contains(t, o.enter(exit.OK, force[0]), "order runs on node a now")
	o.check()
}
