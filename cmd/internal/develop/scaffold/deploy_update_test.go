package scaffold

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
)

// startShopOnFakeEngine starts the test program shop with its update.sh.
func startShopOnFakeEngine(t *testing.T) *fakeEngine {
	t.Helper()
	e := &fakeEngine{t: t, dir: filepath.Join(writeTestDeployment(t, "shop"), "deploy"), configs: map[string]string{}, images: map[string]string{}}
	compose := commandRunner{e.dir, []string{"HOME=" + e.dir, "DOCKER_HOST=unix://" + e.dir + "/no-engine"}}
	for _, file := range []string{"compose.yaml", "compose.split.yaml"} {
		e.configs[file] = compose.mustRun(t, "", "docker-compose", "-f", file, "config")
	}
	e.maxConnections, _ = strconv.Atoi(regexp.MustCompile(`max_connections=(\d+)`).FindStringSubmatch(e.configs["compose.yaml"])[1])
	// Another process writes the programs, because a file that a parallel test's child has inherited cannot be run.
	compose.mustRun(t, dockerClient, "sh", "-ec", "mkdir bin; cat > bin/docker; echo '#!/bin/sh' | tee bin/go > bin/sleep; chmod +x bin/*")
	e.requireUpdate(allInOneOf(3))
	return e
}

func allInOneOf(n int) map[string]int { return map[string]int{"shop": n} }

var splitOfTwo = map[string]int{"shop-gateway": 2, "shop-note": 2, "shop-user": 2}

// requireUpdate runs update.sh, and checks that only these replicas are left, all from the image that Compose would use now.
func (e *fakeEngine) requireUpdate(scales map[string]int, args ...string) string {
	e.t.Helper()
	out, code := e.update(args...)
	require.Zero(e.t, code, out)
	want := make(map[string]int)
	for service, n := range scales {
		want[service+" "+e.images["shop"]] = n
	}
	require.Equal(e.t, want, e.replicas(), out)
	require.True(e.t, e.isServing())
	return out
}

// requireRefusal runs update.sh, and checks that it fails with the reason and changes nothing.
func (e *fakeEngine) requireRefusal(reason string, args ...string) {
	e.t.Helper()
	replicas, image := e.replicas(), e.images["shop"]
	out, code := e.update(args...)
	require.Equal(e.t, 1, code, out)
	require.Contains(e.t, out, reason)
	require.Equal(e.t, replicas, e.replicas())
	require.Equal(e.t, image, e.images["shop"])
}

func TestUpdateScript(t *testing.T) {
	requireTools(t, "docker-compose", "bash")
	t.Parallel()
	e := startShopOnFakeEngine(t)
	first := e.images["shop"]
	version := regexp.MustCompile(`version (\S+) runs`).FindStringSubmatch(e.requireUpdate(allInOneOf(3)))[1]
	second := e.images["shop"]
	require.NotEqual(t, first, second)
	e.requireUpdate(allInOneOf(3), "--to", "previous")
	require.Equal(t, first, e.images["shop"])
	e.requireUpdate(splitOfTwo, "--to", version, "--split")
	require.Equal(t, second, e.images["shop"])
	e.requireUpdate(splitOfTwo)
	e.requireUpdate(allInOneOf(3), "--all-in-one")

	e.requireRefusal("the old replicas stay", "--to", "unknown")
	e.defect = "exits"
	e.requireRefusal("logs of a replica that exits", "--split")
	e.defect = "hangs"
	e.requireRefusal("exec of a replica that hangs", "--timeout", "3")
	e.defect = ""

	lock := filepath.Join(e.dir, ".update-lock")
	require.NoError(t, os.Symlink(strconv.Itoa(os.Getpid()), lock))
	e.requireRefusal("another update runs")
	require.NoError(t, os.Remove(lock))

	require.NoError(t, writeFile(filepath.Join(e.dir, ".update.shop"), "none\nreplaced\n"))
	e.requireUpdate(allInOneOf(3)) // the journal is outdated

	clear(e.images)
	require.Contains(t, e.requireUpdate(allInOneOf(3)), "cannot give the running image the name shop:previous")

	// A killed update has left healthy new replicas, and the old ones are broken since.
	service, journal := e.services("compose.yaml")["shop"], "none\n"
	for _, c := range e.containers[2:] {
		c.defect, journal = "exits", journal+c.id+"\n"
	}
	require.NoError(t, writeFile(filepath.Join(e.dir, ".update.shop"), journal))
	service.Scale = 6
	e.scale("shop", service)
	e.containers[len(e.containers)-1].inspections = 2
	e.requireUpdate(allInOneOf(3))

	e.scale("shop-note", e.services("compose.split.yaml")["shop-note"])
	e.requireRefusal("both layouts have replicas")
	e.scale("canary", composeService{Image: "shop:v1"})
	canary := e.containers[len(e.containers)-1]
	e.requireUpdate(allInOneOf(3), "--all-in-one")
	require.False(t, canary.isStopped)

	service.Scale = 8
	e.scale("shop", service)
	e.requireUpdate(allInOneOf(8))
	e.maxConnections = 100
	e.requireRefusal("need 154 connections, but PostgreSQL allows 100")
}

// TestUpdateScriptFailsAtEachStep breaks each docker command of an update in turn, and then runs the update again.
func TestUpdateScriptFailsAtEachStep(t *testing.T) {
	testenv.Deep(t)
	requireTools(t, "docker-compose", "bash")
	t.Parallel()
	if signal.Ignored(syscall.SIGINT) { // as in a background job, whose children could not trap it
		signal.Notify(make(chan os.Signal, 1), syscall.SIGINT)
	}
	for name, sent := range map[string]syscall.Signal{"error": 0, "Ctrl-C": syscall.SIGINT, "kill": syscall.SIGKILL} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := startShopOnFakeEngine(t)
			for step := 1; ; step++ {
				before, commands := e.replicas(), 0
				e.wrap = func(group int, command func() error) error {
					if commands++; commands != step {
						return command()
					} else if sent != 0 {
						return errors.Join(command(), syscall.Kill(-group, sent))
					}
					return fmt.Errorf("step %d fails", step)
				}
				out, code := e.update([]string{"--all-in-one", "--split"}[step%2])
				if e.wrap = nil; commands < step {
					require.Greater(t, step, 15)
					return
				}
				if sent != syscall.SIGKILL && !strings.Contains(out, "warning: cannot give the running image") {
					require.Equal(t, 1, code, "step %d: %s", step, out)
					isUpdated := regexp.MustCompile(`version \S+ runs`).MatchString(out)
					require.Equal(t, isUpdated, fmt.Sprint(before) != fmt.Sprint(e.replicas()), "step %d: %s", step, out)
				}
				e.requireUpdate(allInOneOf(3), "--all-in-one")
			}
		})
	}
}
