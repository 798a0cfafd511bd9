package scaffold

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/cmd/internal/program"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/testkit/testenv"
)

// examplesDir is the folder of the example configurations that holon ships.
const examplesDir = "../../../../configs/examples"

const minimalMainGo = "package main\n\nimport \"holon/cmd\"\n\nfunc main() { cmd.Main(a.Module()) }\n"

// testPrograms returns the modules of several made-up programs, keyed by program name.
func testPrograms() map[string][]ModuleRequirements {
	many := []ModuleRequirements{{Name: "gateway"}}
	for i := range 6 {
		many = append(many, ModuleRequirements{Name: fmt.Sprint("m", i), HasDatabase: true})
	}
	return map[string][]ModuleRequirements{
		"shop":     {{Name: "gateway"}, {Name: "registry"}, {Name: "user", HasDatabase: true}, {Name: "note", HasDatabase: true}},
		"pages":    {{Name: "gateway"}, {Name: "pages"}},
		"postgres": {{Name: "registry"}, {Name: "worker", HasDatabase: true}},
		"no":       many,
		"grouped":  many,
		"9 Lives_of.A-very-long-Name-that-goes-on-and-on-beyond-sixty-three-characters": {
			{Name: "gateway"}, {Name: "peers"}, {Name: "off"}, {Name: "a-b"}, {Name: "x_"},
			{Name: "a_b", HasDatabase: true, Secrets: []SecretFile{{SettingKey: "a_b.api_key", Variable: "HOLON_A_B_API_KEY_FILE"}}},
			{Name: "postgres", HasRequiredSettings: true, Secrets: []SecretFile{{SettingKey: "postgres.password", Variable: "HOLON_POSTGRES_PASSWORD_FILE"}}},
			{Name: strings.Repeat("long", 9) + "-one"}, {Name: strings.Repeat("long", 9) + "-two"},
		},
	}
}

// apartFlags has the values of --apart for the test programs that use the flag.
var apartFlags = map[string][]string{"grouped": {"m4,m1", "m2"}}

// testDeployOptions returns the DeployOptions for a program, with its modules grouped by the given values of --apart.
func testDeployOptions(t *testing.T, name string, all []ModuleRequirements, apart ...string) DeployOptions {
	t.Helper()
	var p program.Program
	for _, m := range all {
		p.Modules = append(p.Modules, kernel.Module{Name: m.Name})
	}
	groups, err := p.AssignModulesToNodes(apart)
	require.NoError(t, err)
	return DeployOptions{ProgramName: name, Modules: all, SplitGroups: groups, StopTimeout: time.Minute}
}

// writeTestDeployment creates a temporary program folder, and writes the deploy files of the named test program into its subfolder
// deploy. It returns the program folder.
func writeTestDeployment(t *testing.T, name string) (root string) {
	t.Helper()
	root = newProgramDir(t, "main.go", minimalMainGo)
	require.NoError(t, writeFile(filepath.Join(root, "go.mod"), "module example.com/shop\n\ngo 1.26.0\n\nreplace holon => ../holon\n"))
	d := testDeployOptions(t, name, testPrograms()[name], apartFlags[name]...)
	d.ProgramDir, d.OutputDir = root, filepath.Join(root, "deploy")
	_, err := WriteDeployFiles(t.Context(), d)
	require.NoError(t, err)
	return root
}

func readText(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return string(text)
}

// readmeCommands returns the commands in a generated README that begin with prefix.
func readmeCommands(readme, prefix string) (commands []string) {
	for _, found := range regexp.MustCompile(`(?m)^    (`+prefix+`.*)$`).FindAllStringSubmatch(readme, -1) {
		commands = append(commands, found[1])
	}
	return commands
}

func TestWorkloadModulesAndSecrets(t *testing.T) {
	t.Parallel()
	placed := func(split bool, all ...ModuleRequirements) (lines []string) {
		for _, w := range newDeployLayout(testDeployOptions(t, "shop", all), dockerBuildInfo{}, split).Workloads {
			line := w.Name + " " + w.Modules + ":"
			for _, s := range w.Secrets {
				line += " " + s.Name
			}
			lines = append(lines, line)
		}
		return lines
	}
	all := []ModuleRequirements{
		{Name: "registry"}, {Name: "pay", HasDatabase: true, Secrets: []SecretFile{{SettingKey: "pay.key", Variable: "HOLON_PAY_KEY_FILE"}}}, {Name: "gateway"}, {Name: "blog"},
	}
	require.Equal(t, []string{"shop : cluster-secret database pay-key"}, placed(false, all...))
	require.Equal(t, []string{
		"shop-gateway gateway,registry: cluster-secret", "shop-blog blog: cluster-secret", "shop-pay pay: cluster-secret database pay-key",
	}, placed(true, all...))
	all[1].HasRequiredSettings = true
	require.Equal(t, []string{"shop-pay pay: cluster-secret database pay-key", "shop-registry registry: cluster-secret pay-key"}, placed(true, all[:2]...))

	all[1].HasRequiredSettings, all[1].HasSurface = false, true
	require.Equal(t, []string{
		"shop-gateway gateway,registry: cluster-secret pay-key", "shop-blog blog: cluster-secret", "shop-pay pay: cluster-secret database pay-key",
	}, placed(true, all...), "the routes of pay run on the gateway")
}

func TestSplitLayoutFollowsApart(t *testing.T) {
	t.Parallel()
	all := []ModuleRequirements{{Name: "gateway"}, {Name: "registry"}, {Name: "blog"}, {Name: "user", HasDatabase: true}, {Name: "pay"}, {Name: "cart"}}
	var got []string
	for _, w := range newDeployLayout(testDeployOptions(t, "shop", all, "user,pay", "cart"), dockerBuildInfo{}, true).Workloads {
		got = append(got, fmt.Sprint(w.Name, " ", w.Modules, " database=", w.HasDatabase))
	}
	require.Equal(t, []string{"shop-gateway blog,gateway,registry database=false", "shop-cart cart database=false", "shop-pay pay,user database=true"}, got)
}

func TestFilesLeaveOutWhatAProgramLacks(t *testing.T) {
	t.Parallel()
	for name, lacks := range map[string]string{"pages": `(?i)postgres|database`, "postgres": `8080|haproxy|HOLON_(GATEWAY|HTTP|LB_GRACE:)`} {
		dir := filepath.Join(writeTestDeployment(t, name), "deploy")
		require.NoError(t, filepath.WalkDir(dir, func(file string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				require.NotRegexp(t, lacks, d.Name()+readText(t, file))
			}
			return err
		}))
	}
}

// TestPoolsFitTheServer checks that the connection pools of 9 pods per workload fit within PostgreSQL's limit for ordinary roles,
// and those of 16 replicas within the limit in the compose files.
func TestPoolsFitTheServer(t *testing.T) {
	t.Parallel()
	var all []ModuleRequirements
	for n := 1; n <= 8; n++ {
		all = append(all, ModuleRequirements{Name: fmt.Sprint("m", n), HasDatabase: true})
		for _, split := range []bool{false, true} {
			l := newDeployLayout(testDeployOptions(t, "", all), dockerBuildInfo{}, split)
			require.GreaterOrEqual(t, l.PoolSize, 2)
			require.Equal(t, split && n > 3, len(l.Workloads)*9*(l.PoolSize+1) > 100-3)
			require.LessOrEqual(t, len(l.Workloads)*16*(l.PoolSize+1), l.PostgresMaxConnections-3)
		}
	}
}

func TestDNSLabelsAreValidAndUnique(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	valid := regexp.MustCompile(`^[a-z]([a-z0-9-]{0,20}[a-z0-9])?$`)
	rapid.Check(t, func(t *rapid.T) {
		taken, seen := newDNSLabelSet(), map[string]bool{}
		for _, name := range rapid.SliceOf(rapid.OneOf(rapid.String(), rapid.StringMatching(`[aB1_.-]{0,40}`))).Draw(t, "names") {
			label := taken.allocate(name)
			require.Regexp(t, valid, label)
			require.False(t, seen[label], label)
			seen[label] = true
		}
	})
}

func TestDeployOverwritesOnlyWithForce(t *testing.T) {
	t.Parallel()
	root := newProgramDir(t, "main.go", minimalMainGo)
	d := testDeployOptions(t, "shop", testPrograms()["shop"])
	d.ProgramDir, d.OutputDir = root, filepath.Join(root, "deploy")
	mine, secret := filepath.Join(d.OutputDir, "kubernetes/split/services.yaml"), filepath.Join(d.OutputDir, "secrets/database")
	require.NoError(t, writeFile(mine, "mine"))
	require.NoError(t, writeFile(secret, "mine"))
	_, err := WriteDeployFiles(t.Context(), d)
	require.ErrorIs(t, err, fs.ErrExist)
	require.ErrorContains(t, err, mine)
	require.Equal(t, "mine", readText(t, mine))
	require.NoFileExists(t, filepath.Join(d.OutputDir, "Dockerfile"))
	d.Force = true
	_, err = WriteDeployFiles(t.Context(), d)
	require.NoError(t, err)
	require.Contains(t, readText(t, mine), "kind: Service")
	require.Equal(t, "mine", readText(t, secret))
}

func TestReadDockerBuild(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		mod, list, built, dir string
		want                  dockerBuildInfo
		ignored               string
	}{
		"a private repository": {
			"go 1.27.2\nreplace holon => git.example.com/holon v1.0.0", "main.go", "example.com/shop", "deploy",
			dockerBuildInfo{GoVersion: "1.27", MainPackage: ".", OutputDir: "deploy", ProgramDir: "..", UnreachableModule: "holon"}, "deploy/secrets",
		},
		"a folder beside it, and two commands": {
			"go 1.26\nreplace holon => ../holon", "cmd/a/main.go", "example.com/shop/cmd/b", "ops/[x]",
			dockerBuildInfo{GoVersion: "1.26", MainPackage: "./cmd/b", OutputDir: "ops/[x]", ProgramDir: "../..", UnreachableModule: "holon"}, `ops/\[x]/secrets`,
		},
		"a folder in it, and go run main.go": {
			"go 1.26\nreplace holon => ./third/holon", "cmd/a/main.go", "", ".", dockerBuildInfo{GoVersion: "1.26", MainPackage: "./cmd/a", OutputDir: ".", ProgramDir: "."}, "secrets",
		},
	} {
		root := newProgramDir(t, row.list, minimalMainGo)
		require.NoError(t, writeFile(filepath.Join(root, "cmd/b/main.go"), minimalMainGo))
		require.NoError(t, writeFile(filepath.Join(root, "go.mod"), "module example.com/shop\n"+row.mod+"\n"))
		got, err := readDockerBuildInfo(DeployOptions{ProgramDir: root, OutputDir: filepath.Join(root, row.dir), MainPackage: row.built})
		require.NoError(t, err, name)
		require.Equal(t, row.want, got, name)
		require.Contains(t, got.DockerignorePatterns(), row.ignored, name)
	}
	_, err := readDockerBuildInfo(DeployOptions{ProgramDir: newProgramDir(t, "main.go", minimalMainGo), GoModulePath: "holon"})
	require.ErrorContains(t, err, "instead: go run . new deploy")
	_, err = readDockerBuildInfo(DeployOptions{ProgramDir: t.TempDir()})
	require.ErrorContains(t, err, "no go.mod here")
}

// TestDeployDocsHaveReadmeCommands checks that docs/deploy.md shows the same commands as the generated README, whose commands other
// tests run.
func TestDeployDocsHaveReadmeCommands(t *testing.T) {
	t.Parallel()
	page := readText(t, "../../../../docs/deploy.md")
	commands := readmeCommands(readText(t, writeTestDeployment(t, "shop"), "deploy/README.md"), "")
	require.NotEmpty(t, commands)
	for _, command := range commands {
		require.Contains(t, page, "\n"+command+"\n")
	}
}
