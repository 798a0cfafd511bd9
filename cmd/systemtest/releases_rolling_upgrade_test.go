package systemtest

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/testkit/testenv"
)

// TestRollingUpgrade checks that a cluster under load upgrades from the latest release node by node, and goes back, without losing an
// acknowledged order.
func TestRollingUpgrade(t *testing.T) {
	testenv.Slow(t)
	last := buildRelease(t, latestRelease)
	t.Parallel()
	checkUpgradeOnBothEngines(t, last)
	t.Run("back by a restore", func(t *testing.T) {
		t.Parallel()
		upgrade, back := documentedCommands(t, "releases.md", "Upgrade"), documentedCommands(t, "releases.md", "Go back")
		o := newOperator(t)
		o.substitute("OLD-BINARY", wrapperScript(t, last), "NEW-BINARY", wrapperScript(t, reminderBinary(t)), "NODE", "shop", "FLAGS", "")
		o.runCommands(back[0])
		o.startNode("--name shop")
		o.startOrders()
		backup := o.runTimed(upgrade[0])
		o.runCommands(slices.Concat(upgrade[1], upgrade[2]))
		o.loss = restoreLoss{backup, timed(o.nodes["shop"].Stop)}
		o.runCommands(back[0])
		o.substitute(" /backups/monday", " backups/before-shop")
		o.runCommands(documentedCommands(t, "backups.md", "Restore")[0])
		o.startNode("--name shop")
		o.stopAndVerify()
	})
}

func checkUpgradeOnBothEngines(t *testing.T, old string) {
	t.Run("SQLite", func(t *testing.T) {
		t.Parallel()
		checkRollingUpgrade(t, old, reminderBinary(t), []string{"gateway,registry", "user", "order,reminder"}, "")
	})
	t.Run("PostgreSQL", func(t *testing.T) { // both releases work on the same schemas at once
		t.Parallel()
		database := directDatabase(t)
		runBinary(t, old, "db", "init", database)
		checkRollingUpgrade(t, old, reminderBinary(t), []string{"gateway,registry", "user,order,reminder", "user,order,reminder"}, database)
	})
}

// checkRollingUpgrade takes three nodes with these groups of modules from one binary to another and back, with the documented
// commands. The first node has the gateway. The last runs reminder, and timers are set along the way.
func checkRollingUpgrade(t *testing.T, old, today string, groups []string, database string) {
	takeCore(t)
	upgrade, back := documentedCommands(t, "releases.md", "Upgrade"), documentedCommands(t, "releases.md", "Go back")
	backUp, install, restart := upgrade[0], upgrade[1], upgrade[2]
	o := newOperator(t)
	o.substitute("OLD-BINARY", wrapperScript(t, old), "NEW-BINARY", wrapperScript(t, today))
	o.runCommands(back[0])
	choose := func(i int) { // the node that the next commands are about
		flags := "-m " + groups[i]
		if database != "" {
			flags += " --database " + database
		}
		if len(o.nodes) > 0 {
			flags += joinFlags
		}
		o.substitute("NODE", fmt.Sprint("n", i+1), "FLAGS", flags)
	}
	for i := range groups {
		choose(i)
		o.runCommands(restart[1:])
	}
	o.startOrders()
	id, asked := o.load.accounts[0].id, o.load.customer
	before := createScheduledWork(t, asked(), o.nodes["n3"])
	var timers []string
	counted := func() (n int) { // user has this count only from events
		a, err := asked().send("GET", "/users/"+id, "")
		var account struct {
			Count int `json:"order_count"`
		}
		if err == nil && json.Unmarshal(a.body, &account) == nil {
			n = account.Count
		}
		return n
	}
	atWork := func() { // checks that orders and events flow with the current nodes
		knew := counted()
		o.awaitOrders(30)
		require.Eventually(t, func() bool { return counted() > knew }, 20*time.Second, 10*time.Millisecond, "user counts %d as before", knew)
	}
	for i := 1; i < len(groups) && database == ""; i++ {
		choose(i)
		o.runCommands(backUp)
	}
	for _, step := range []struct {
		install []string
		release string
		order   []int
	}{{install, today, []int{1, 2, 0}}, {back[0], old, []int{1, 0, 2}}} {
		o.runCommands(step.install)
		for _, i := range step.order {
			atWork()
			text := fmt.Sprint("timer", len(timers))
			asked().remind(text, time.Now().Add(time.Second))
			timers = append(timers, text)
			choose(i)
			o.runCommands(restart)
			o.nodes[fmt.Sprint("n", i+1)].requireRelease(step.release)
		}
		atWork()
	}
	o.stopAndVerify()
	before.requirePreserved(t, asked(), o.nodes["n3"], timers...)
}

// wrapperScript returns a script that runs a binary under its own name, wherever the script is installed. The test binary selects its
// program by that name.
func wrapperScript(t *testing.T, binary string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "holon")
	require.NoError(t, os.WriteFile(file, []byte("#!/bin/sh\nexec '"+binary+"' \"$@\"\n"), 0o600))
	return file
}

// requireRelease fails unless the node has the version of a binary.
func (p *process) requireRelease(binary string) {
	p.t.Helper()
	var now admin.NodeStatus
	p.GetAdminJSON("/status", &now)
	require.Equal(p.t, strings.Fields(string(runBinary(p.t, binary, "version")))[1], now.Version)
}
