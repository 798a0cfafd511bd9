package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/configs/runtime/loader"
	"holon/modules/org/orgfx"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/testkit/testenv"
)

// importRule lists what some packages must not import, and why. A pattern that ends in /... includes everything below it, and X
// matches one module's name. The field never applies to direct imports, and neverDeep to all dependencies.
type importRule struct {
	packages   string
	never      []string
	neverDeep  []string
	except     []string
	exempt     []string
	onlyStdlib bool
	why        string
}

// internalRule returns the rule for a package below cmd/internal. Of the packages below cmd, it may import only those in mayImport.
func internalRule(name, mayImport, why string) importRule {
	r := importRule{packages: "holon/cmd/internal/" + name, never: []string{"holon/cmd/..."}, why: why}
	for _, other := range strings.Fields(mayImport) {
		r.except = append(r.except, "holon/cmd/internal/"+other)
	}
	return r
}

// storageRule returns the rule for a layer below package moduledb. It must import neither that package nor those in mustNotImport.
// All names are relative to modules/runtime.
func storageRule(name, mustNotImport, why string) importRule {
	r := importRule{packages: modulesRuntime + name, neverDeep: []string{modulesRuntime + "db/moduledb"}, why: why}
	for _, other := range strings.Fields(mustNotImport) {
		r.neverDeep = append(r.neverDeep, modulesRuntime+other)
	}
	return r
}

const modulesRuntime = "holon/modules/runtime/"

// optionalModules are the packages of the modules that a program may leave out, apart from their contracts.
var optionalModules = []string{"holon/modules/user/userfx", "holon/modules/user/internal/...",
	"holon/modules/registry/registryfx", "holon/modules/registry/internal/...", "holon/modules/org/orgfx", "holon/modules/org/internal/..."}

var rules = []importRule{
	{packages: "holon/transport/contract", onlyStdlib: true, why: "every contract imports it",
		except: []string{"holon/transport/status", "holon/transport/runtime/encoding/fields", "holon/transport/runtime/calls/callctx",
			"holon/transport/runtime/calls/tenantroles"}},
	{packages: "holon/transport/runtime/calls/callctx", onlyStdlib: true, why: "package contract imports it"},
	{packages: "holon/transport/runtime/calls/tenantroles", onlyStdlib: true, except: []string{"holon/transport/runtime/calls/callctx"},
		why: "package contract imports it"},
	{packages: "holon/transport/runtime/causes", onlyStdlib: true, why: "package status imports it"},
	{packages: "holon/transport/runtime/encoding/fields", onlyStdlib: true, why: "package contract imports it"},
	{packages: "holon/transport/status", onlyStdlib: true, except: []string{"holon/transport/runtime/causes",
		"connectrpc.com/connect", "google.golang.org/grpc/codes", "google.golang.org/grpc/status",
		"google.golang.org/genproto/googleapis/rpc/errdetails", "google.golang.org/protobuf/proto", "google.golang.org/protobuf/protoadapt"},
		why: "every contract imports it, so it adds only the types by which grpc-go and connect-go recognize an error"},
	{packages: "holon/transport/runtime/http/grpcwire", never: []string{"holon/..."}, why: "the gateway, web and adapter all import it"},
	{packages: "holon/transport/runtime/peers/trust", onlyStdlib: true, except: []string{"holon/transport/contract"}, why: "what decides on trust is read whole"},
	{packages: "holon/modules/X", onlyStdlib: true, except: []string{"holon/transport/contract", "holon/transport/status"},
		why: "contracts are leaves: order may call user while user listens to order"},
	{packages: "holon/modules/X/internal/core", never: []string{"net/http", "modernc.org/...", "github.com/jackc/..."},
		why: "rules are the same for every transport and database engine"},
	// The order module is written as the manual teaches, with a *sql.DB and an *events.Outbox.
	{packages: "holon/modules/X/internal/core", exempt: []string{"holon/modules/order/internal/core"},
		neverDeep: []string{"go.uber.org/fx", "github.com/go-kit/...", "github.com/ThreeDotsLabs/...",
			"github.com/hashicorp/...", "database/sql", "modernc.org/...", "github.com/jackc/..."},
		why: "rules are read and tested without a transport or a database"},
	{packages: "holon/modules/gateway/internal/auth", never: []string{"net/http"},
		neverDeep: []string{"go.uber.org/fx", "github.com/go-kit/...", "github.com/ThreeDotsLabs/...",
			"github.com/hashicorp/...", "database/sql", "modernc.org/...", "github.com/jackc/..."},
		why: "authentication is read and tested without a transport or a database"},
	{packages: "holon/modules/X/internal/api", never: []string{"holon/cluster", "holon/configs/..."}, why: "it gets what it needs from the fx package"},
	{packages: "holon/modules/X/internal/store", never: []string{"holon/cluster", "holon/configs/..."}, why: "it gets what it needs from the fx package"},
	{packages: "holon/modules/X/internal/...", never: []string{"go.uber.org/fx"}, why: "wiring belongs to the fx package"},
	{packages: "holon/modules/X/Xfx", never: []string{"holon/cluster"}, exempt: []string{"holon/modules/registry/registryfx", "holon/modules/gateway/gatewayfx"},
		why: "only the registry and the gateway look at the cluster"},
	{packages: "holon/modules/org/...", never: []string{"holon/modules/runtime/...", "holon/modules/internal/...", "holon/modules/X/runtime/...",
		"holon/transport/runtime/...", "holon/configs/runtime/...", "holon/cluster/..."}, why: "it uses only what any author can"},
	{packages: "holon/modules/mail", onlyStdlib: true, except: []string{"holon/transport/status"}, why: "a module's rules may import it"},
	{packages: "holon/...", never: []string{"github.com/wneessen/go-mail"}, exempt: []string{"holon/modules/runtime/messaging/mailer"},
		why: "all modules send mail through one client"},
	{packages: "holon/modules", never: []string{"holon/modules/X/...", "holon/cluster"}, why: "parts are for any module"},
	{packages: "holon/modules/runtime/...", never: []string{"holon/modules/X/...", "holon/cluster"}, why: "the runtime knows no module"},
	{packages: "holon/cmd", neverDeep: []string{"holon/modules/broker/kafka", "holon/modules/broker/rabbitmq", "holon/modules/broker/eventbridge",
		"holon/modules/broker/webhook", "github.com/twmb/...", "github.com/rabbitmq/...", "github.com/aws/..."},
		why: "a program links only the brokers that it lists"},
	{packages: "holon/cmd", neverDeep: optionalModules, why: "a program compiles only the modules that it lists"},
	{packages: "holon/modules/gateway/gatewayfx", neverDeep: optionalModules, why: "a program compiles only the modules that it lists"},
	{packages: "holon/modules/storage/...", never: []string{"holon/modules/X/...", "holon/cluster"}, why: "storage knows no module"},
	storageRule("db/sqlite", "db/pg", "each engine is read and changed without the other, and gets what it needs from package engine"),
	storageRule("db/pg", "db/sqlite", "each engine is read and changed without the other, and gets what it needs from package engine"),
	storageRule("db/engine", "db/sqlite db/pg", "it holds only what both engines share"),
	storageRule("deploy/migrate", "db/sqlite db/pg db/engine db/write", "a migration is judged by the same rules on both engines"),
	storageRule("db/write", "db/sqlite db/pg db/engine deploy/migrate", "a write takes the same path to both engines"),
	storageRule("db/store", "db/sqlite db/pg db/engine deploy/migrate db/write", "a data dir recognizes its database in the same way on both engines"),
	{packages: "holon/transport/...", never: []string{"holon/modules/...", "holon/cluster/...", "holon/configs/..."},
		why: "transport carries for modules, it does not know them"},
	{packages: "holon/cluster/...", never: []string{"holon/modules/...", "holon/transport/..."},
		except: []string{"holon/transport/contract", "holon/transport/status", "holon/transport/runtime/formats",
			"holon/transport/runtime/peers/trust", "holon/transport/runtime/wake", "holon/transport/runtime/encoding/uuidv7"},
		why: "the cluster knows nodes, not what they run"},
	{packages: "holon/modules/...", never: []string{"holon/cmd/...", "holon/docs/..."}, why: "programs are made of modules, not the other way round"},
	{packages: "holon/transport/...", never: []string{"holon/cmd/..."}, why: "transport carries for any program"},
	{packages: "holon/cluster/...", never: []string{"holon/cmd/..."}, why: "the cluster knows nodes, not what they run"},
	{packages: "holon/transport/runtime/...", never: []string{"holon/transport/events", "holon/transport/rpc", "holon/transport/web"},
		why: "these packages are the authors' view of the workings, and so import them"},
	{packages: "holon/transport/runtime/delivery/codec", onlyStdlib: true, except: []string{"holon/transport/runtime/calls/callctx"},
		why: "it knows bytes, and nothing else"},
	{packages: "holon/transport/...", never: []string{"holon/transport/runtime/delivery/codec"}, exempt: []string{"holon/transport/runtime/delivery/model"},
		why: "package model converts the released formats, and all other code uses typed values"},
	{packages: "holon/transport/runtime/delivery/jobs", never: []string{"holon/transport/events", "holon/transport/runtime/delivery/..."},
		except: []string{"holon/transport/runtime/delivery/model"},
		why:    "the relay and the consumer both follow its rules"},
	{packages: "holon/transport/runtime/tracedetail", never: []string{"holon/..."}, why: "transport, storage and the node all import it"},
	{packages: "holon/configs/...", never: []string{"holon/modules/...", "holon/cmd/...", "holon/docs/..."}, why: "a module declares its own settings"},
	internalRule("program", "", "everything in cmd reads it"),
	internalRule("terminal", "", "it formats output for all others"),
	internalRule("terminal/exit", "", "all others return its errors"),
	internalRule("admin", "program terminal/...", "both commands and nodes use its types"),
	internalRule("datadir", "admin terminal/...", "settings are read from a node's folder, so it cannot depend on them"),
	internalRule("datadir/moves", "admin datadir terminal/...", "commands read the records of moves without a node"),
	internalRule("settings/...", "admin backup/continuous/target datadir/... program settings/... terminal/...", "commands read settings without a node"),
	{packages: "holon/cmd/internal/settings", neverDeep: []string{"holon/modules/X/Xfx"},
		why: "most of cmd imports it and admin, and the gateway would double the size of each test binary"},

	internalRule("backup/...", "admin backup/... datadir/... settings terminal/...", "commands back up and restore stopped nodes"),
	internalRule("backup/continuous", "admin backup/continuous/... terminal", "the node gives it the stores and the target"),
	internalRule("backup/continuous/archive", "backup/continuous/target datadir", "the writer and the commands share the layout of a continuous backup"),
	internalRule("backup/continuous/target", "", "it stores files, whatever they hold"),

	internalRule("node/...", "admin backup/... datadir/... node/... program settings/... terminal/...", "a node runs without the commands"),
	{packages: "holon/cmd/internal/node/...", never: []string{"holon/cmd/internal/node"}, why: "the node gives each of its parts what it needs"},
	{packages: "holon/cmd/internal/node/...", never: []string{"holon/cmd/internal/node/adminapi"}, exempt: []string{"holon/cmd/internal/node"},
		why: "the admin API drives the other parts, not the other way round"},
	{packages: "holon/cmd/internal/node/console", onlyStdlib: true, why: "it only holds files, which the admin API serves"},
	internalRule("node/telemetry", "admin program terminal", "commands log without a node"),
	internalRule("node/credentials", "admin datadir/... node/telemetry program settings terminal/...", "commands issue tokens and certificates without a node"),
	internalRule("node/homecheck", "admin backup/ondemand backup/topology datadir/... terminal/...", "a claim to data depends on the data dir and the cluster alone"),
	internalRule("node/ports", "settings/... terminal/...", "a port does not depend on what it serves"),
	internalRule("node/lifecycle", "admin node/telemetry settings", "the admin API, moves and the start read it, not the other way round"),
	internalRule("node/livemap", "admin terminal", "the map is computed from the members and their counters alone"),
	internalRule("node/meter", "admin", "it is computed from the trees of calls alone"),

	internalRule("accountfile", "", "it only reads a file"),
	internalRule("process", "", "it starts any command"),
	internalRule("process/fleet", "admin process program settings terminal/...", "it runs nodes as processes, for demo and chaos alike"),
	internalRule("process/nodetest", "process", "it runs any program and release, and nested modules import it"),
	internalRule("develop/...", "admin develop/... process/... program settings terminal/...", "these tools see nodes from outside, as an operator does"),
	internalRule("develop/chaos/inject", "", "its faults are middleware, and need only the modules"),
	{packages: "holon/cmd/internal/develop/generate", onlyStdlib: true, except: []string{"holon/transport/contract", "holon/transport/runtime/formats"},
		why: "it builds in a second in any program"},
	{packages: "holon/cmd/generate", onlyStdlib: true, except: []string{"holon/cmd/internal/develop/generate"}, why: "it builds in a second in any program"},

	{packages: "holon/cmd/internal/cli/...", never: []string{"holon/cmd/internal/cli/..."}, except: []string{"holon/cmd/internal/cli/cmdutil"},
		exempt: []string{"holon/cmd/internal/cli"}, why: "groups of commands share code through cmdutil"},
}

// listedPackage is the output of `go list` for one package.
type listedPackage struct {
	ImportPath    string
	Imports, Deps []string
	Standard      bool
}

// listPackages runs `go list` once for all tests, because it takes seconds.
var listPackages = sync.OnceValues(func() (map[string]listedPackage, error) {
	out, err := exec.Command("go", "list", "-deps", "-json=ImportPath,Imports,Deps,Standard", "../../...").Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	found := make(map[string]listedPackage)
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listedPackage
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			return found, nil
		} else if err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		found[p.ImportPath] = p
	}
})

func packagesOf(t *testing.T) map[string]listedPackage {
	t.Helper()
	packages, err := listPackages()
	require.NoError(t, err)
	return packages
}

func TestImports(t *testing.T) {
	t.Parallel()
	packages := packagesOf(t)
	for _, r := range rules {
		applies := false
		for path, p := range packages {
			_, ok := match(r.packages, path, "")
			applies = applies || ok
			require.Empty(t, r.violations(p, packages), "%s must not import these: %s", path, r.why)
		}
		require.True(t, applies, "no package matches the rule for %s", r.packages)
	}
}

// violations returns the imports of a package that break the rule.
func (r importRule) violations(p listedPackage, packages map[string]listedPackage) (found []string) {
	module, ok := match(r.packages, p.ImportPath, "")
	if !ok || slices.Contains(r.exempt, p.ImportPath) {
		return nil
	}
	for _, imported := range p.Imports {
		if r.forbids(imported, module, packages[imported]) {
			found = append(found, imported)
		}
	}
	for _, dep := range p.Deps {
		if matchesAny(r.neverDeep, dep, "") {
			found = append(found, dep)
		}
	}
	return found
}

// TestInternals checks that a module imports only the contracts of other modules. Go's rule for internal/ does not cover their fx
// packages.
func TestInternals(t *testing.T) {
	t.Parallel()
	for path, p := range packagesOf(t) {
		owner, inside := moduleOf(path)
		if !inside {
			continue
		}
		for _, imported := range p.Imports {
			other, isModule := moduleOf(imported)
			if isModule && other != owner {
				require.Equal(t, "holon/modules/"+other, imported, "%s reaches into module %s: only its contract is for others", path, other)
			}
		}
	}
}

// TestNeeds compares each module's needs and subscriptions with the contracts that it imports.
func TestNeeds(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	packages := packagesOf(t)
	for _, m := range kernel.Complete(repositoryModules()) {
		used := make(map[string]bool)
		for path, p := range packages {
			if owner, ok := moduleOf(path); !ok || owner != m.Name {
				continue
			}
			for _, imported := range p.Imports {
				if other, ok := moduleOf(imported); ok && other != m.Name {
					used[other] = true
				}
			}
		}
		declared := make(map[string]bool)
		for _, need := range m.Needs {
			require.True(t, used[need], "module %s declares that it needs %s and imports nothing of it", m.Name, need)
			declared[need] = true
		}
		for _, use := range m.Uses {
			require.True(t, used[use], "module %s declares that it uses %s and imports nothing of it", m.Name, use)
			declared[use] = true
		}
		for _, s := range m.Subscribers {
			for _, topic := range s.Topics {
				publisher := topic.Info().Module()
				require.True(t, used[publisher] || publisher == m.Name, "subscriber %s listens to %s and imports nothing of it", s.Name, publisher)
				declared[publisher] = true
			}
		}
		for _, topic := range slices.Concat(m.Watches, m.RouteWatches) {
			publisher := topic.Info().Module()
			require.True(t, used[publisher] || publisher == m.Name, "module %s watches %s and imports nothing of it", m.Name, publisher)
			declared[publisher] = true
		}
		for other := range used {
			require.True(t, declared[other], "module %s imports the contract of %s, which none of its Needs, Uses, Subscribers and Watches name", m.Name, other)
		}
	}
}

// TestImportRulesDetectViolations checks that the rules reject imports that are known to be wrong.
func TestImportRulesDetectViolations(t *testing.T) {
	t.Parallel()
	standard := map[string]listedPackage{"time": {Standard: true}, "net/http": {Standard: true}}
	refused := func(path, imported string) bool {
		p := listedPackage{ImportPath: path, Imports: []string{imported}, Deps: []string{imported}}
		return slices.ContainsFunc(rules, func(r importRule) bool { return len(r.violations(p, standard)) > 0 })
	}
	for _, name := range moduleNames() {
		module := "holon/modules/" + name
		for _, planted := range [][2]string{
			{"holon/modules", module},
			{"holon/modules/storage", module},
			{"holon/modules/runtime/work/eventlog", module + "/" + name + "fx"},
			{"holon/transport/rpc", module},
			{module, "github.com/google/uuid"},
			{module, "holon/modules/other"},
			{module + "/internal/core", "net/http"},
			{module + "/internal/core", "modernc.org/sqlite"},
			{module + "/" + name + "fx", "holon/cmd"},
		} {
			require.True(t, refused(planted[0], planted[1]), "%s may import %s", planted[0], planted[1])
		}
		require.False(t, refused(module, "holon/transport/contract"))
		require.False(t, refused(module, "time"))
	}
	require.True(t, refused("holon/modules/order/orderfx", "holon/cluster"))
	require.False(t, refused("holon/modules/gateway/gatewayfx", "holon/cluster"))
	require.True(t, refused("holon/cmd", "holon/modules/registry/internal/core"))
	require.True(t, refused("holon/cmd/internal/node/adminapi", "holon/cmd/internal/node"))
	require.True(t, refused(modulesRuntime+"db/sqlite", modulesRuntime+"db/pg"))
	require.True(t, refused(modulesRuntime+"db/pg", modulesRuntime+"db/sqlite"))
	require.True(t, refused(modulesRuntime+"db/pg", modulesRuntime+"db/moduledb"))
	require.False(t, refused(modulesRuntime+"db/pg", "holon/modules/runtime/db/postgres"))
	require.True(t, refused("holon/cmd/internal/datadir", "holon/cmd/internal/settings"))
}

func (r importRule) forbids(imported, module string, p listedPackage) bool {
	if matchesAny(r.except, imported, "") {
		return false
	}
	if r.onlyStdlib {
		return !p.Standard
	}
	return matchesAny(r.never, imported, module)
}

func matchesAny(patterns []string, path, own string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		_, hit := match(pattern, path, own)
		return hit
	})
}

// match reports whether path matches pattern, and returns the module that X matched. X never matches the module own.
func match(pattern, path, own string) (module string, ok bool) {
	if !strings.Contains(pattern, "X") {
		below, tree := strings.CutSuffix(pattern, "/...")
		return "", path == below || tree && strings.HasPrefix(path, below+"/")
	}
	for _, name := range moduleNames() {
		if _, ok := match(strings.ReplaceAll(pattern, "X", name), path, ""); ok && name != own {
			return name, true
		}
	}
	return "", false
}

// repositoryModules returns the modules of this program, and the one that it leaves out.
func repositoryModules() []kernel.Module { return kernel.OpenAll(append(all(), orgfx.Module())...) }

var moduleNames = sync.OnceValue(func() []string { return kernel.Names(repositoryModules()) })

// moduleOf returns the module a package belongs to.
func moduleOf(path string) (string, bool) {
	rest, ok := strings.CutPrefix(path, "holon/modules/")
	if !ok {
		return "", false
	}
	name, _, _ := strings.Cut(rest, "/")
	return name, slices.Contains(moduleNames(), name)
}

// TestEveryContractHasAGoldenFile requires a golden file for each contract. Without one, no test detects a breaking change.
func TestEveryContractHasAGoldenFile(t *testing.T) {
	t.Parallel()
	for _, m := range repositoryModules() {
		if len(m.Contract.Methods)+len(m.Contract.Topics) > 0 {
			require.FileExists(t, filepath.Join("..", "..", "modules", m.Name, "testdata", "contract.golden"),
				"write modules/%s/contract_test.go as other modules have it", m.Name)
		}
	}
}

// TestEveryModuleFits wires the modules of modules.go, all on one node and each on its own, and starts none.
func TestEveryModuleFits(t *testing.T) {
	t.Parallel()
	shipped := program.Program{Name: "holon", Version: "0.1.0-dev", Modules: kernel.OpenAll(all()...)}
	for _, placed := range append(shipped.ModuleNames(), loader.All) {
		s, err := settings.LoadFrom(shipped, loader.Sources{File: "none", Env: []string{"HOLON_MODULES=" + placed}})
		require.NoError(t, err, placed)
		_, err = node.InspectGateway(s)
		require.NoError(t, err, placed)
	}
}
