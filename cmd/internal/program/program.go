package program

import (
	"context"
	"io"
	"net"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"holon/modules"
	"holon/modules/broker"
)

// Program is what makes one binary different from another. It is handed in, so that tests run on a list of modules of
// their own.
type Program struct {
	Name string
	// Version is that of the release; the command line fills in what the build knows where there is none.
	Version string
	Modules []modules.Module
	// Commands are those that the program adds.
	Commands []Command
	// Brokers are the kinds that outlets and inlets may name.
	Brokers []broker.Kind
}

// ModuleNames are those of the modules, sorted.
func (p Program) ModuleNames() []string { return modules.Names(p.Modules) }

// HasModule reports whether a module of this name is among them.
func (p Program) HasModule(module string) bool { return slices.Contains(p.ModuleNames(), module) }

// version is set at link time by the Dockerfile of holon new deploy, whose build has no repository.
var version string

// Release is the latest release of holon that this source includes. The Makefile reads this line.
const Release = "0.3"

// BuiltVersion is the version that the linker was given, or that Go stamps into what is built from a repository or by go install.
func BuiltVersion() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	return "devel"
}

// Identity tells this program from others, and stays the same when its file is renamed or a new release is built: it is the path of its Go
// module without the major version. It is empty where the build does not say.
func Identity() string {
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Main.Path == "command-line-arguments" {
		return ""
	}
	return majorVersion.ReplaceAllString(info.Main.Path, "")
}

var majorVersion = regexp.MustCompile(`[/.]v[0-9]+$`)

// Environment is the program and what it gets from outside, so that a test can be both.
type Environment struct {
	Program  Program
	In       io.Reader
	Out, Err io.Writer
	Env      []string
	// HidePayloads has commands look as somebody who may not read the token of a node: they are shown no payloads.
	HidePayloads bool
	// OwnsProcess says that the program is alone in its process, so that a node may set the globals of slog, log and otel, and export the
	// default metrics. Tests run several nodes in one process.
	OwnsProcess bool
	// Links is nil, except in a node of holon chaos.
	Links Links
}

// Links delay and cut a node's traffic with other nodes. Package trust has the same interface.
type Links interface {
	// Connect returns the connection that dial opens to another node's address.
	Connect(ctx context.Context, addr string, dial func() (net.Conn, error)) (net.Conn, error)
	// Drops reports whether gossip packets from this address are lost.
	Drops(from net.Addr) bool
}

// Getenv returns the value of an environment variable, empty where there is none.
func Getenv(env []string, name string) string {
	for _, e := range env {
		if value, ok := strings.CutPrefix(e, name+"="); ok {
			return value
		}
	}
	return ""
}
