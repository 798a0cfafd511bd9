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
	"holon/modules"
	"holon/modules/modulestest/testenv"
)

// examples is the folder of the shipped files.
const examples = "../../../../configs/examples"

const plainMain = "package main\n\nimport \"holon/cmd\"\n\nfunc main() { cmd.Main(a.Module()) }\n"

// otherPrograms are not the shop of this repository, by their names.
func otherPrograms() map[string][]Deployed {
	many := []Deployed{{Name: "gateway"}}
	for i := range 6 {
		many = append(many, Deployed{Name: fmt.Sprint("m", i), Data: true})
	}
	return map[string][]Deployed{
		"shop":     {{Name: "gateway"}, {Name: "registry"}, {Name: "user", Data: true}, {Name: "note", Data: true}},
		"pages":    {{Name: "gateway"}, {Name: "pages"}},
		"postgres": {{Name: "registry"}, {Name: "worker", Data: true}},
		"no":       many,
		"grouped":  many,
		"9 Lives_of.A-very-long-Name-that-goes-on-and-on-beyond-sixty-three-characters": {
			{Name: "gateway"}, {Name: "peers"}, {Name: "off"}, {Name: "a-b"}, {Name: "x_"},
			{Name: "a_b", Data: true, Secrets: map[string]string{"a_b.api_key": "HOLON_A_B_API_KEY"}},
			{Name: "postgres", Required: true, Secrets: map[string]string{"postgres.password": "HOLON_POSTGRES_PASSWORD"}},
			{Name: strings.Repeat("long", 9) + "-one"}, {Name: strings.Repeat("long", 9) + "-two"},
		},
	}
}

// apartFlags has the values of --apart for the test programs that use the flag.
var apartFlags = map[string][]string{"grouped": {"m4,m1", "m2"}}

// newDeployment returns the deployment of a program. The modules are grouped by the given values of --apart.
func newDeployment(t *testing.T, name string, all []Deployed, apart ...string) Deployment {
	t.Helper()
	var p program.Program
	for _, m := range all {
		p.Modules = append(p.Modules, modules.Module{Name: m.Name})
	}
	groups, err := p.AssignModulesToNodes(apart)
	require.NoError(t, err)
	return Deployment{Name: name, Modules: all, SplitGroups: groups, StopTimeout: time.Minute}
}

// deployIn writes the files of one of otherPrograms into the folder deploy of a new repository, and returns the repository.
func deployIn(t *testing.T, name string) (root string) {
	t.Helper()
	root = programIn(t, "main.go", plainMain)
	require.NoError(t, write(filepath.Join(root, "go.mod"), "module example.com/shop\n\ngo 1.26.0\n\nreplace holon => ../holon\n"))
	d := newDeployment(t, name, otherPrograms()[name], apartFlags[name]...)
	d.Root, d.Dir = root, filepath.Join(root, "deploy")
	_, err := Deploy(d)
	require.NoError(t, err)
	return root
}

func textOf(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return string(text)
}

// commandsIn returns the commands of a generated README that begin with these words.
func commandsIn(readme, words string) (commands []string) {
	for _, found := range regexp.MustCompile(`(?m)^    (`+words+`.*)$`).FindAllStringSubmatch(readme, -1) {
		commands = append(commands, found[1])
	}
	return commands
}

func TestWhoGetsWhat(t *testing.T) {
	t.Parallel()
	placed := func(split bool, all ...Deployed) (lines []string) {
		for _, w := range plan(newDeployment(t, "shop", all), build{}, split).Workloads {
			line := w.Name + " " + w.Modules + ":"
			for _, s := range w.Secrets {
				line += " " + s.Name
			}
			lines = append(lines, line)
		}
		return lines
	}
	all := []Deployed{
		{Name: "registry"}, {Name: "pay", Data: true, Secrets: map[string]string{"pay.key": "HOLON_PAY_KEY"}}, {Name: "gateway"}, {Name: "blog"},
	}
	require.Equal(t, []string{"shop : cluster-secret database pay-key"}, placed(false, all...))
	require.Equal(t, []string{
		"shop-gateway gateway,registry: cluster-secret", "shop-blog blog: cluster-secret", "shop-pay pay: cluster-secret database pay-key",
	}, placed(true, all...))
	all[1].Required = true
	require.Equal(t, []string{"shop-pay pay: cluster-secret database pay-key", "shop-registry registry: cluster-secret pay-key"}, placed(true, all[:2]...))
}

func TestSplitLayoutFollowsApart(t *testing.T) {
	t.Parallel()
	all := []Deployed{{Name: "gateway"}, {Name: "registry"}, {Name: "blog"}, {Name: "user", Data: true}, {Name: "pay"}, {Name: "cart"}}
	var got []string
	for _, w := range plan(newDeployment(t, "shop", all, "user,pay", "cart"), build{}, true).Workloads {
		got = append(got, fmt.Sprint(w.Name, " ", w.Modules, " database=", w.Data))
	}
	require.Equal(t, []string{"shop-gateway blog,gateway,registry database=false", "shop-cart cart database=false", "shop-pay pay,user database=true"}, got)
}

func TestFilesLeaveOutWhatAProgramLacks(t *testing.T) {
	t.Parallel()
	for name, lacks := range map[string]string{"pages": `(?i)postgres|database|HOLON_REGISTRY`, "postgres": `8080|haproxy|HOLON_(GATEWAY|HTTP|LB_GRACE:)`} {
		dir := filepath.Join(deployIn(t, name), "deploy")
		require.NoError(t, filepath.WalkDir(dir, func(file string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				require.NotRegexp(t, lacks, d.Name()+textOf(t, file))
			}
			return err
		}))
	}
}

// TestPoolsFitTheServer holds that 8 replicas of each workload and one more fit into what PostgreSQL leaves to ordinary roles.
func TestPoolsFitTheServer(t *testing.T) {
	t.Parallel()
	var all []Deployed
	for n := 1; n <= 8; n++ {
		all = append(all, Deployed{Name: fmt.Sprint("m", n), Data: true})
		for _, split := range []bool{false, true} {
			l := plan(newDeployment(t, "", all), build{}, split)
			require.GreaterOrEqual(t, l.Connections, 2)
			require.Equal(t, split && n > 3, l.ServerConnections() > 0)
			require.LessOrEqual(t, len(l.Workloads)*9*(l.Connections+1), max(l.ServerConnections(), 100)-3)
		}
	}
}

func TestLabels(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	valid := regexp.MustCompile(`^[a-z]([a-z0-9-]{0,20}[a-z0-9])?$`)
	rapid.Check(t, func(t *rapid.T) {
		taken, seen := taking(), map[string]bool{}
		for _, name := range rapid.SliceOf(rapid.OneOf(rapid.String(), rapid.StringMatching(`[aB1_.-]{0,40}`))).Draw(t, "names") {
			label := taken.label(name)
			require.Regexp(t, valid, label)
			require.False(t, seen[label], label)
			seen[label] = true
		}
	})
}

func TestDeployReplacesOnlyWhenAsked(t *testing.T) {
	t.Parallel()
	root := programIn(t, "main.go", plainMain)
	d := newDeployment(t, "shop", otherPrograms()["shop"])
	d.Root, d.Dir = root, filepath.Join(root, "deploy")
	mine, secret := filepath.Join(d.Dir, "kubernetes/split/services.yaml"), filepath.Join(d.Dir, "secrets/database")
	require.NoError(t, write(mine, "mine"))
	require.NoError(t, write(secret, "mine"))
	_, err := Deploy(d)
	require.ErrorIs(t, err, fs.ErrExist)
	require.ErrorContains(t, err, mine)
	require.Equal(t, "mine", textOf(t, mine))
	require.NoFileExists(t, filepath.Join(d.Dir, "Dockerfile"))
	d.Force = true
	_, err = Deploy(d)
	require.NoError(t, err)
	require.Contains(t, textOf(t, mine), "kind: Service")
	require.Equal(t, "mine", textOf(t, secret))
}

func TestWhatTheDockerfileBuilds(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		mod, list, built, dir string
		want                  build
		ignored               string
	}{
		"a private repository": {
			"go 1.27.2\nreplace holon => git.example.com/holon v1.0.0", "main.go", "example.com/shop", "deploy",
			build{Go: "1.27", Main: ".", Dir: "deploy", Root: "..", Replaced: "holon"}, "deploy/secrets",
		},
		"a folder beside it, and two commands": {
			"go 1.26\nreplace holon => ../holon", "cmd/a/main.go", "example.com/shop/cmd/b", "ops/[x]",
			build{Go: "1.26", Main: "./cmd/b", Dir: "ops/[x]", Root: "../..", Replaced: "holon"}, `ops/\[x]/secrets`,
		},
		"a folder in it, and go run main.go": {
			"go 1.26\nreplace holon => ./third/holon", "cmd/a/main.go", "", ".", build{Go: "1.26", Main: "./cmd/a", Dir: ".", Root: "."}, "secrets",
		},
	} {
		root := programIn(t, row.list, plainMain)
		require.NoError(t, write(filepath.Join(root, "cmd/b/main.go"), plainMain))
		require.NoError(t, write(filepath.Join(root, "go.mod"), "module example.com/shop\n"+row.mod+"\n"))
		got, err := readBuild(Deployment{Root: root, Dir: filepath.Join(root, row.dir), Package: row.built})
		require.NoError(t, err, name)
		require.Equal(t, row.want, got, name)
		require.Contains(t, got.Ignored(), row.ignored, name)
	}
	_, err := readBuild(Deployment{Root: programIn(t, "main.go", plainMain), Module: "holon"})
	require.ErrorContains(t, err, "type go run . new deploy")
	_, err = readBuild(Deployment{Root: t.TempDir()})
	require.ErrorContains(t, err, "no go.mod here")
}

// TestDeployPage holds that the page has the commands of the README, which other tests run.
func TestDeployPage(t *testing.T) {
	t.Parallel()
	page := textOf(t, "../../../../docs/deploy.md")
	commands := commandsIn(textOf(t, deployIn(t, "shop"), "deploy/README.md"), "")
	require.NotEmpty(t, commands)
	for _, command := range commands {
		require.Contains(t, page, "\n"+command+"\n")
	}
}
