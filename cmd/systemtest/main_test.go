package systemtest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"holon/cluster/runtime/clustertest"
	"holon/cmd/internal/cli"
	nodefleet "holon/cmd/internal/process/fleet"
	"holon/cmd/internal/program"
	"holon/cmd/systemtest/testdata/billing"
	"holon/cmd/systemtest/testdata/calc"
	"holon/cmd/systemtest/testdata/clinic"
	"holon/cmd/systemtest/testdata/hospital"
	"holon/cmd/systemtest/testdata/jobprogram"
	"holon/cmd/systemtest/testdata/library"
	"holon/cmd/systemtest/testdata/loans"
	"holon/cmd/systemtest/testdata/shapes"
	"holon/cmd/systemtest/testdata/sqlprogram"
	"holon/cmd/systemtest/testdata/workshop"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/kernel"
)

// testedProgram is the program that the tests run.
var testedProgram = program.Program{Name: "holon", Version: "0.1.0-dev", Modules: kernel.OpenAll(standardModules()...)}

// binary is the path of the program that tests start as a process. It is this test binary under the name holon, or the binary that
// HOLON_TEST_BINARY names.
var binary string

// buildDir is the folder of the binaries that tests build. It lasts as long as all tests, so that they can share them.
var buildDir string

// goBuild builds the program in a folder, and returns its binary. With -trimpath the build cache serves copies of the source too.
// Tests build before they call t.Parallel: a compiler takes all cores, and the nodes of other tests would miss their deadlines.
func goBuild(dir, name string, flags ...string) (string, error) {
	file := filepath.Join(buildDir, name)
	build := exec.Command("go", append([]string{"build", "-C", dir, "-trimpath", "-ldflags", "-s -w", "-o", file}, flags...)...)
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", name, err, out)
	}
	return file, nil
}

// cores has a slot for each test that may keep a cluster under load at the same time.
var cores = make(chan struct{}, runtime.GOMAXPROCS(0))

// takeCore waits for a slot in cores, and keeps it until the test ends. Go runs parallel subtests after all other tests, so those with
// a load would otherwise all run together, and their nodes would miss deadlines. Call it after t.Parallel, in a test without parallel
// subtests: they might never get their turn.
func takeCore(t *testing.T) {
	t.Helper()
	cores <- struct{}{}
	t.Cleanup(func() { <-cores })
}

// TestMain runs the tests, unless a test has started this binary as a node, a load process or a benchmark server.
func TestMain(m *testing.M) {
	if os.Getenv(benchServerVariable) != "" {
		if err := runBenchServer(); err != nil {
			os.Exit(reportError(err))
		}
		return
	}
	if os.Getenv(loadProcessVariable) != "" {
		if err := runLoadProcess(); err != nil {
			os.Exit(reportError(err))
		}
		return
	}
	if len(os.Args) > 1 && os.Args[1] == nodefleet.NodeCommand && filepath.Ext(os.Args[0]) == ".test" { // a test has started a fleet
		runAs(testedProgram)()
	}
	// Under each of these names the test binary runs a program, for scripts and for the tests that start processes.
	withManyModules := testedProgram
	withManyModules.Modules = kernel.OpenAll(append(standardModules(), manyModules()...)...)
	testscript.Main(leakCheckedMain{m}, map[string]func(){"holon": runAs(testedProgram), "holon-of-many": runAs(withManyModules),
		"holon-gallery": runAs(programWithGallery()), "holon-reminder": runAs(programWithReminder()), "holon-live": runAs(programWithStreams()), "holon-calc": func() { os.Exit(calc.Main()) },
		"holon-with-brokers": runAs(program.Program{Name: "holon", Modules: kernel.OpenAll(standardModules()...), Brokers: brokers()}), "holon-of-secrets": runAs(programWithSecret()),
		"holon-with-jobs":   func() { os.Exit(jobprogram.OneModule().Main()) },
		"holon-with-worker": func() { os.Exit(jobprogram.TwoModules(testedProgram.Version).Main()) },
		"holon-sql":         func() { os.Exit(sqlprogram.Main(testedProgram.Version)) },
		"holon-loans":       func() { os.Exit(loans.Main(testedProgram.Version)) },
		"awkward":           func() { runAs(awkwardProgram())() },
		"holon-stepping":    runStepping,
		"library":           func() { os.Exit(library.Main()) },
		"holon-billing":     func() { os.Exit(billing.Program().Main()) },
		"holon-clinic":      func() { os.Exit(clinic.Main(testedProgram.Version)) },
		"holon-hospital":    func() { os.Exit(hospital.Program().Main()) },
		"holon-nested":      runAs(programWithNestedRequest()),
		"holon-changing":    runChangingShop,
		"holon-workshop":    func() { os.Exit(workshop.Main(testedProgram.Version)) },
		"shapes":            func() { os.Exit(shapes.Main()) },
		"blog":              func() { os.Exit(blogProgram().Main()) },
		"shop-with-hooks":   runAs(programWithHooks()), "shop-with-export": runAs(programWithExport()), "shop": runAs(pagesProgram(gatewayfx.Module())), "shop-alone": runAs(pagesProgram())})
}

// runAs returns a main function for a program.
func runAs(p program.Program) func() {
	return func() {
		os.Exit(cli.Run(context.Background(), os.Args[1:], program.CommandEnvironment{Program: p, In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Env: os.Environ()}))
	}
}

// leakCheckedMain runs the tests, and then fails if they have leaked goroutines.
type leakCheckedMain struct{ m *testing.M }

func (l leakCheckedMain) Run() int {
	var err error
	if binary, err = exec.LookPath("holon"); err != nil {
		return reportError(err)
	}
	buildDir = filepath.Dir(binary)
	if installed := os.Getenv("HOLON_TEST_BINARY"); installed != "" {
		binary = installed
	}
	code := l.m.Run()
	if code == 0 {
		if err := clustertest.Leaks(); err != nil {
			return reportError(err)
		}
	}
	return code
}

// reportError prints err and returns the exit code 1.
func reportError(err error) int {
	fmt.Fprintln(os.Stderr, err)
	return 1
}
