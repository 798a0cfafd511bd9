package scaffold

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDeploymentsShareNoImage(t *testing.T) {
	production := startDeployment(t)
	production.deploy("v2")
	staging := production.clone("staging")
	staging.edit("compose.yaml", "name: shop", "name: staging")
	staging.deploy("s1")
	staging.deploy("s2")

	production.run("docker compose -f deploy/compose.yaml up --wait --no-recreate --scale shop=4")
	require.Equal(t, map[string]int{"shop v2": 4}, production.replicas())
	production.requireUpdate(map[string]int{"shop v1": 4}, "--to", "previous")
	staging.requireUpdate(allInOneOf("s1"), "--to", "previous")

	staging.requireRefusal("the two layouts name different projects", "--split")
	staging.write(".env", "COMPOSE_PROJECT_NAME=staging\n")
	staging.requireUpdate(splitOf("s2"), "--split")
	require.Equal(t, map[string]int{"shop v1": 4}, production.replicas())

	staging.write("compose.split.override.yaml", "services: {worker: {image: shop}}")
	staging.requireRefusal("worker has another project's image")
}

func TestPreviousIsTheReleaseBefore(t *testing.T) {
	d := startDeployment(t)
	d.requireUpdate(allInOneOf("v1"))
	require.Empty(t, d.releaseNamed("shop:previous"))
	d.setRelease("v2")
	d.signalWhen(syscall.SIGKILL, isCommand("stop"))
	d.update()
	d.requireUpdate(allInOneOf("v2"))
	d.requireUpdate(splitOf("v2"), "--split")

	// The repeat of an interrupted way back must not go forward again.
	d.signalWhen(syscall.SIGINT, isCommand("stop"))
	require.Contains(t, d.update("--to", "previous").lastLine(), "6 of 6 replicas serve version "+d.imageNames("shop:2")[1][len("shop:"):])
	d.requireUpdate(splitOf("v1"), "--to", "previous")
}

func TestVersionMarksUncommittedChanges(t *testing.T) {
	d := newDeployment(t)
	requireTools(t, "git")
	d.setRelease("v1")
	commandRunner{dir: d.root}.mustRun(t, "", "sh", "-ec", "git init -q -b main; git add .; git -c user.name=t -c user.email=t@example.com commit -qm v1")
	require.Regexp(t, `^\d{8}-\d{6}-[0-9a-f]+$`, d.deploy("v1"))
	require.Regexp(t, `^\d{8}-\d{6}-[0-9a-f]+-dirty$`, d.deploy("v2"))
}

func TestUpdateRemovesOwnOldImages(t *testing.T) {
	production := startDeployment(t)
	staging := production.clone("staging")
	staging.write("compose.override.yaml", "name: staging")
	staging.edit("compose.yaml", "name: shop", "name: staging")
	promoted := staging.deploy("s1")
	production.run(fmt.Sprintf("docker tag staging:%s shop:%[1]s", promoted))
	production.run("docker tag shop shop:1.0.0")
	want := []string{"shop:" + promoted, "shop:" + production.deploy("v2")} // v2 stays the previous release
	for range 6 {
		want = append(want, "shop:"+production.deploy("v3"))
	}
	require.Equal(t, append(want[:2], want[3:]...), production.imageNames("shop:2"))
	require.Equal(t, "v1", production.releaseNamed("shop:1.0.0"))
	require.Equal(t, "s1", staging.releaseNamed("staging:"+promoted))
	production.requireUpdate(allInOneOf("v2"), "--to", "previous")
}
