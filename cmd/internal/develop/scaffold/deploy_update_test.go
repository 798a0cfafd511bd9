package scaffold

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/develop/scaffold/dockertest"
	"holon/transport/runtime/testkit/testenv"
)

func TestUpdateGoesBackAndChangesLayout(t *testing.T) {
	d := startDeployment(t)
	first, second := d.versionOf("v1"), d.deploy("v2")
	r := d.requireUpdate(allInOneOf("v1"), "--to", "previous")
	require.Equal(t, "version "+first+" runs; to go back: sh deploy/update.sh --to previous\n", r.lastLine())
	d.requireUpdate(splitOf("v2"), "--to", second, "--split")
	d.setRelease("v3")
	d.requireUpdate(splitOf("v3"))
	d.requireUpdate(allInOneOf("v3"), "--all-in-one")
}

func TestFailedUpdateIsUndone(t *testing.T) {
	d := startDeployment(t)
	serving := "3 of 3 replicas serve version " + d.versionOf("v1")
	require.Contains(t, d.requireRefusal("there is no version unknown", "--to", "unknown").lastLine(), serving+"; choose one from: docker image ls shop")
	d.setRelease("v2", doesNotCompile)
	require.NotContains(t, d.requireRefusal("syntax error").output, "buildx")
	d.setRelease("v2", exits)
	require.Contains(t, d.requireRefusal("the log of shop-", "--split").lastLine(), serving)
	d.setRelease("v2", hangs)
	require.Contains(t, d.requireRefusal("/shop health fails", "--timeout", "3").lastLine(), "higher --timeout")

	require.NoError(t, os.Symlink(strconv.Itoa(os.Getpid()), filepath.Join(d.root, "deploy", ".update-lock")))
	require.Contains(t, d.requireRefusal("another update runs").lastLine(), "nothing was changed")
}

func TestUpdateNamesMissingBuildx(t *testing.T) {
	d := newDeployment(t)
	d.host.engine.HasBuildx = false
	d.requireRefusal("no buildx plugin")
}

func TestUpdateTakesTheHostAsItIs(t *testing.T) {
	d := startDeployment(t)
	d.write(".update.shop", "none\nreplaced\n")
	d.deploy("v2") // the journal is outdated

	clear(d.host.engine.Images.Names)
	d.setRelease("v3")
	require.Contains(t, d.requireUpdate(allInOneOf("v3")).output, "cannot give the running image the name shop:previous")

	d.run("docker compose -f deploy/compose.split.yaml up --no-recreate --no-deps shop-note")
	d.requireRefusal("both layouts have replicas")
	d.write("compose.override.yaml", "services: {mail: {image: 'mail:1'}}")
	d.requireUpdate(allInOneOf("v3"), "--all-in-one")
	require.Len(t, d.containers("mail"), 1)

	d.run("docker compose -f deploy/compose.yaml up --no-recreate --scale shop=8")
	d.requireUpdate(map[string]int{"shop v3": 8})
	d.containers("postgres")[0].Command = []string{"max_connections=100"}
	d.requireRefusal("need 154 connections, but PostgreSQL allows 100")
}

// Once a breaking migration has run, only the new replicas can serve, although Docker still calls the old ones healthy.
func TestUpdateEndsAfterABreakingMigration(t *testing.T) {
	lastReplica := func(d *deployment) *dockertest.Container {
		return d.host.engine.Containers[len(d.host.engine.Containers)-1]
	}
	isStarting := func(c dockertest.Call) bool { return slices.Contains(c.Args, "--scale") }
	for name, arrange := range map[string]func(*deployment){
		"Ctrl-C":          func(d *deployment) { d.signalWhen(syscall.SIGINT, d.hasMigrated) },
		"closed terminal": func(d *deployment) { d.signalWhen(syscall.SIGHUP, d.hasMigrated) },
		"a replica exits": func(d *deployment) {
			d.intercept = func(c dockertest.Call, run func() error) error {
				if d.hasMigrated(c) {
					processOf(lastReplica(d)).exits = true
				}
				return run()
			}
		},
		"timeout": func(d *deployment) {
			d.intercept = func(c dockertest.Call, run func() error) error {
				err := run()
				if isStarting(c) {
					processOf(lastReplica(d)).age = -100 * startupTime
				}
				return err
			}
		},
		"Ctrl-C, and the migration runs while the new replicas are stopped": func(d *deployment) {
			d.intercept = func(c dockertest.Call, run func() error) error {
				if isStarting(c) {
					return errors.Join(run(), c.Signal(syscall.SIGINT))
				}
				if c.Args[1] == "stop" {
					d.host.Sleep(startupTime)
				}
				return run()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "Ctrl-C" {
				testenv.Deep(t)
			}
			d := startDeployment(t)
			d.setRelease("v2", breaks)
			arrange(d)
			r := d.update("--timeout", "5")
			require.Equal(t, 1, r.code, r.output)
			require.True(t, d.isServing(), r.output)
			require.Equal(t, map[string]int{"shop v1": 3, "shop v2": 3}, d.replicas())
			require.Contains(t, r.lastLine(), " of 6 replicas serve version "+d.versionOf("v2")+"; no replica was removed; ")
			require.Contains(t, r.lastLine(), "run this command again")
			require.Equal(t, "v2", d.releaseNamed("shop"), "Compose must add replicas that can start")

			require.NotContains(t, d.requireUpdate(allInOneOf("v2")).lastLine(), "go back")
			require.Equal(t, "v1", d.releaseNamed("shop:previous"))
		})
	}
}

// The second Ctrl-C comes while the script stops the new replicas, which have just run their breaking migration.
func TestSecondCtrlCLeavesNoServingReplicaStopped(t *testing.T) {
	testenv.Deep(t)
	d := startDeployment(t)
	d.setRelease("v2", breaks)
	signals := 0
	d.intercept = func(c dockertest.Call, run func() error) error {
		isDue := slices.Contains(c.Args, "--scale") || c.Args[1] == "stop"
		if !isDue || signals == 2 {
			return run()
		}
		signals++
		d.host.Sleep(startupTime)
		return errors.Join(run(), c.Signal(syscall.SIGINT))
	}
	r := d.update()
	require.Contains(t, r.lastLine(), "3 of 6 replicas serve version "+d.versionOf("v2"), r.output)
}

// PostgreSQL has connections for two sets of eight replicas, but not for a third.
func TestLargeUpdateResumesAfterABreakingMigration(t *testing.T) {
	testenv.Deep(t)
	d := newDeployment(t)
	d.write("compose.override.yaml", "services: {shop: {scale: 8}}")
	d.setRelease("v1")
	d.requireUpdate(map[string]int{"shop v1": 8})
	d.setRelease("v2", breaks)
	d.signalWhen(syscall.SIGINT, d.hasMigrated)
	require.Contains(t, d.update().lastLine(), "8 of 16 replicas serve")
	d.requireUpdate(map[string]int{"shop v2": 8})
}

// An old replica is broken, so that failed updates are not undone.
func TestPreviousIsNoReleaseThatHasFailed(t *testing.T) {
	testenv.Deep(t)
	d := startDeployment(t)
	processOf(d.containers("shop")[0]).exits = true
	d.setRelease("v2")
	d.intercept = func(_ dockertest.Call, run func() error) error {
		if replicas := d.containers("shop"); len(replicas) == 6 {
			processOf(replicas[3]).exits = true
			d.host.Sleep(startupTime)
		}
		return run()
	}
	require.Contains(t, d.update().lastLine(), "4 of 6 replicas serve")
	d.deploy("v3")
	require.Equal(t, "v1", d.releaseNamed("shop:previous"))
}

func TestUpdateFailsWithADeadProxy(t *testing.T) {
	d := newDeployment(t)
	d.setRelease("v1")
	d.edit("haproxy.cfg", "global", "mistake")
	r := d.update()
	require.Equal(t, 1, r.code, r.output)
	require.Contains(t, r.output, "the log of proxy")
	require.Contains(t, r.lastLine(), "no replica serves")
	d.edit("haproxy.cfg", "mistake", "global")
	d.intercept = func(c dockertest.Call, run func() error) error {
		if slices.Contains(c.Args, "proxy") {
			return errors.New("port is already allocated")
		}
		return run()
	}
	require.Contains(t, d.update().lastLine(), "--force-recreate SERVICE")
	d.deploy("v1")

	// The proxy dies while the new replicas start.
	d.setRelease("v2")
	d.intercept = func(c dockertest.Call, run func() error) error {
		if slices.Contains(c.Args, "--scale") {
			processOf(d.containers("proxy")[0]).exits = true
		}
		return run()
	}
	r = d.update()
	require.Equal(t, 1, r.code)
	require.Contains(t, r.lastLine(), "the proxy does not answer, although 6 of 6 replicas are ready")
	d.deploy("v2")
}

func TestUpdateKeepsOldReplicasThatAloneAreReachable(t *testing.T) {
	testenv.Deep(t)
	d := startDeployment(t)
	d.deploy("v2")
	d.setRelease("v3", unreachable)
	d.requireRefusal("the new replicas do not serve without the old ones")
	require.True(t, d.isServing())
	require.Equal(t, "v1", d.releaseNamed("shop:previous"))

	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGKILL} {
		d.signalWhen(s, isCommand("stop"))
		d.update()
		if s == syscall.SIGKILL {
			d.update("--to", "unknown")
		}
		require.True(t, d.isServing(), s)
		d.deploy("v2")
		d.setRelease("v3", unreachable)
	}
}

func TestUpdateWarnsOfEditsThatItDoesNotApply(t *testing.T) {
	d := startDeployment(t)
	d.regenerate()
	require.NotContains(t, d.requireUpdate(splitOf("v1"), "--split").output, "warning")
	d.edit("compose.split.yaml", "127.0.0.1:8080:8080", "127.0.0.1:8080:8082")
	d.edit("haproxy.cfg", "4096", "8192")
	r := d.requireUpdate(splitOf("v1"))
	require.Contains(t, r.output, "haproxy.cfg has changed")
	_, advice, _ := strings.Cut(r.output, "proxy was created from other settings")
	_, command, _ := strings.Cut(strings.Split(advice, "\n")[0], ", run: ")
	require.Zero(t, d.run("sh -c 'cd deploy; "+command+"'").code, r.output)
	require.NotContains(t, d.requireUpdate(splitOf("v1")).output, "warning")
}

func TestUpdateRunsCheck(t *testing.T) {
	d := newDeployment(t)
	d.setRelease("v1")
	d.requireUpdate(allInOneOf("v1"))
	d.setRelease("v2", renamesField)
	d.env = []string{"HOLON_ACCEPT=" + acceptName} // only the flag counts
	require.Contains(t, d.requireRefusal("unsafe  "+acceptName).lastLine(), "--accept NAME")
	refused := d.imageNames("shop:2")[1]
	d.requireRefusal("unsafe  "+acceptName, "--to", strings.TrimPrefix(refused, "shop:"))
	d.requireRefusal("unsafe  "+acceptName, "--split")

	first := d.versionOf("v1")
	require.Contains(t, d.requireUpdate(allInOneOf("v2"), "--accept", acceptName, "--accept", "other").output, "safe to deploy")
	require.Equal(t, acceptName+",other", d.containers("shop")[0].Env["HOLON_ACCEPT"])
	require.Contains(t, d.requireUpdate(allInOneOf("v1"), "--to", "previous").output, "going back although the check has failed")
	d.requireUpdate(allInOneOf("v2"), "--no-check")
	r := d.requireUpdate(splitOf("v1"), "--to", first, "--split")
	require.NotContains(t, d.containers("shop-note")[0].Env, "HOLON_ACCEPT")
	require.Equal(t, 2, strings.Count(r.output, "checking version"), "the gateway has no data")
	d.setRelease("v1")
	require.Contains(t, d.requireUpdate(splitOf("v1")).output, "check --modules note: safe to deploy")

	// The database's address was changed by mistake.
	d.host.databases["shop"] = ""
	d.requireRefusal("no module has data there")
}

func TestCheckDoesNotBlockTheRepeatOfAFirstStart(t *testing.T) {
	d := newDeployment(t)
	d.setRelease("v1", exits)
	require.Contains(t, d.update().lastLine(), "no replica serves")
	d.setRelease("v2")
	r := d.requireUpdate(allInOneOf("v2"))
	require.Contains(t, r.output, "shop has no data yet")
	require.Empty(t, d.releaseNamed("shop:previous"))
}

func TestUpdateAnnouncesABreakingMigration(t *testing.T) {
	d := startDeployment(t)
	d.setRelease("v2", breaks)
	d.signalWhen(syscall.SIGINT, func(c dockertest.Call) bool { return c.Args[0] == "sleep" })
	d.requireRefusal("this release breaks the running one")
	require.False(t, d.hasMigrated(dockertest.Call{}))
	r := d.requireUpdate(allInOneOf("v2"))
	require.Equal(t, "version "+d.versionOf("v2")+" runs\n", r.lastLine())
	d.requireRefusal("a new replica has exited", "--to", "previous")
}

// TestUpdateFailsAtEachStep breaks each command of an update in turn, and then runs the update again.
func TestUpdateFailsAtEachStep(t *testing.T) {
	testenv.Deep(t)
	for name, sent := range map[string]syscall.Signal{"error": 0, "Ctrl-C": syscall.SIGINT, "kill": syscall.SIGKILL} {
		for _, kind := range []string{"ordinary", breaks} {
			t.Run(name+" "+kind, func(t *testing.T) {
				d := startDeployment(t)
				step := 1
				for breakStep(d, step, sent, kind) {
					step++
				}
				require.Greater(t, step, 40)
			})
		}
	}
}

// breakStep ends an update of the release v1 at one step, by a signal or else an error. It returns false if the update has fewer steps.
func breakStep(d *deployment, step int, sent syscall.Signal, kind string) bool {
	t := d.t
	t.Helper()
	before := fmt.Sprint("v1.", step)
	d.host.databases["shop"] = "restored"
	d.setRelease(before)
	d.requireUpdate(allInOneOf(before), "--all-in-one")

	d.setRelease("v2", kind)
	commands := 0
	d.intercept = func(c dockertest.Call, run func() error) error {
		commands++
		switch {
		case commands != step:
			return run()
		case sent != 0:
			return errors.Join(run(), c.Signal(sent))
		default:
			return errors.New("this step fails")
		}
	}
	r := d.update([]string{"--all-in-one", "--split"}[step%2])
	where := fmt.Sprintf("step %d:\n%s", step, r.output)
	require.True(t, d.isServing(), where)
	switch {
	case r.code == 0: // the script has repeated the step, or can do without it
		require.True(t, sent == 0 || commands < step, where)
		require.Contains(t, []map[string]int{allInOneOf("v2"), splitOf("v2")}, d.replicas(), where)
	case sent == syscall.SIGKILL:
	case strings.Contains(r.lastLine(), "nothing was changed"):
		require.Equal(t, allInOneOf(before), d.replicas(), where)
	default:
		require.Equal(t, 1, r.code, where)
		require.Contains(t, r.lastLine(), d.describeService(), where)
	}
	d.requireUpdate(allInOneOf("v2"), "--all-in-one")
	if sent != 0 {
		require.Equal(t, before, d.releaseNamed("shop:previous"), where)
	}
	return commands >= step
}

func TestUpdateOfAProgramWithoutGatewayOrDatabase(t *testing.T) {
	for _, program := range []string{"pages", "postgres"} {
		t.Run(program, func(t *testing.T) {
			testenv.Deep(t)
			d := newDeployment(t)
			d.modules = testPrograms()[program]
			d.regenerate()
			d.deploy("v1")
			d.deploy("v2")
			d.setRelease("v3", exits)
			require.Contains(t, d.requireRefusal("a new replica has exited").lastLine(), "3 of 3 replicas serve")
			d.requireUpdate(allInOneOf("v1"), "--to", "previous")
		})
	}
}
