package dev

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"holon/cmd/internal/terminal/exit"
)

// Options configure one run of the command holon dev.
type Options struct {
	// Name is the name of the running program, such as "holon" in "holon dev".
	Name string
	// Dir is the working directory, as an absolute path. Package is the main package to build, or empty to detect it.
	Dir, Package string
	// CacheDir is the folder for the built binaries.
	CacheDir string
	// Split runs each module in a process of its own.
	Split bool
	// Flags and Env are passed to each node.
	Flags    Flags
	Env      []string
	Out, Err io.Writer
	// InitialPlan holds the HTTP address, data dir and configuration file to use until the first build reports its own. It may be the
	// zero value.
	InitialPlan StartupPlan
	// ConfigFiles are paths at which a configuration file may appear. They are watched in addition to the file in use.
	ConfigFiles []string
	// Listen opens the TCP port for a value of http.addr.
	Listen func(addr string) (net.Listener, error)
}

// devSession is the state of one run of the command holon dev.
type devSession struct {
	Options
	output  *linePrinter
	builder *builder
	watcher *sourceWatcher
	socket  apiSocket
	nodes   nodeSet

	// plan holds the modules and addresses of the binary that was started last.
	plan StartupPlan
	// generatedDigests maps each contract's folder to the hash that its source had when its code was last generated.
	generatedDigests map[string][sha256.Size]byte
	// runningBinary and runningConfig are the binary and the configuration files with which the nodes started. runningBinary is nil
	// unless all nodes are running.
	runningBinary os.FileInfo
	runningConfig map[string]fileVersion
	// serving is true while a node accepts the API's requests.
	serving bool
}

// Run keeps the program running from its latest source until ctx ends.
func Run(ctx context.Context, o Options) (err error) {
	s := &devSession{Options: o, output: &linePrinter{messages: o.Err}, plan: o.InitialPlan, generatedDigests: make(map[string][sha256.Size]byte)}
	if s.builder, err = newBuilder(ctx, o); err != nil {
		return ignoreErrorIfCanceled(ctx, err)
	}
	if s.watcher, err = newWatcher(s.builder.goMod, s.builder.goWork); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.watcher.events.Close()) }()
	if err := s.socket.open(o.InitialPlan.HTTP, o.Listen); err != nil {
		return err
	}
	defer s.socket.close()
	s.nodes = nodeSet{Options: o, binary: s.builder.binary, output: s.output}
	defer s.nodes.stop()
	s.output.printStatus("building %s", s.builder.pkg)
	for err == nil {
		err = s.rebuildAndAwaitChange(ctx)
	}
	return ignoreErrorIfCanceled(ctx, err)
}

// ignoreErrorIfCanceled returns err, or nil if ctx has ended. Cancellation is the normal way to stop holon dev.
func ignoreErrorIfCanceled(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// rebuildAndAwaitChange rebuilds and restarts the program, and returns when the sources have changed again. A change also cancels a build or
// a start that is in progress.
func (s *devSession) rebuildAndAwaitChange(ctx context.Context) error {
	began := time.Now()
	s.socket.stopServing503()
	current, generateErr, err := s.generateContracts(ctx)
	if err != nil {
		return err
	}
	untilChange, cancel := context.WithCancel(ctx)
	var changed []string
	var watching sync.WaitGroup
	watching.Go(func() {
		defer cancel()
		changed, err = s.watcher.awaitChange(ctx, current)
	})
	if generateErr != nil {
		s.reportFailure("go generate failed", generateErr)
	} else if summary, err := s.buildAndRestart(untilChange, current.fileVersions(s.watcher.configFiles), began); err != nil && untilChange.Err() == nil {
		s.reportFailure(summary, err)
	}
	s.reportExits(untilChange)
	watching.Wait()
	if err != nil {
		return err
	}
	s.output.printStatus("%s changed; building", s.summarizePaths(changed))
	return nil
}

// generateContracts generates the code of each changed contract, and returns a snapshot of the source files. The snapshot includes the
// generated files, so they trigger no further build. A failure of the generator is not fatal, so it is returned separately as
// generateErr.
func (s *devSession) generateContracts(ctx context.Context) (current sourceSnapshot, generateErr, err error) {
	s.watcher.dataDir, s.watcher.configFiles = absolutePath(s.Dir, s.plan.DataDir), nil
	for _, path := range append(slices.Clone(s.ConfigFiles), s.plan.Config) {
		if path != "" {
			s.watcher.configFiles = append(s.watcher.configFiles, absolutePath(s.Dir, path))
		}
	}
	for {
		if current, err = s.watcher.scan(); err != nil {
			return current, nil, err
		}
		stale := slices.DeleteFunc(slices.Sorted(maps.Keys(current.contractDigests)), func(dir string) bool { return s.generatedDigests[dir] == current.contractDigests[dir] })
		if len(stale) == 0 {
			return current, nil, nil
		}
		if generateErr = s.builder.generateContracts(ctx, stale); generateErr != nil {
			return current, generateErr, ctx.Err()
		}
		s.generatedDigests = current.contractDigests
	}
}

// buildAndRestart builds the program, and restarts its nodes if the binary or the configuration has changed. On an error, the first
// result says which step failed, such as "the build failed".
func (s *devSession) buildAndRestart(ctx context.Context, config map[string]fileVersion, began time.Time) (summary string, err error) {
	binary, err := s.builder.build(ctx)
	if err != nil {
		return "the build failed", err
	}
	if os.SameFile(binary, s.runningBinary) && maps.Equal(config, s.runningConfig) {
		s.output.printStatus("the program is the same, and keeps running")
		return "", nil
	}
	built := time.Now()
	plan, err := s.builder.readStartupPlan(ctx, s.Flags)
	if err == nil {
		err = s.socket.open(plan.HTTP, s.Listen)
	}
	if err != nil {
		return "the new build cannot start", err
	}
	s.nodes.stop()
	s.plan = plan
	s.runningBinary = nil
	s.serving = false
	if err := s.nodes.start(ctx, plan, absolutePath(s.Dir, plan.DataDir), &s.socket); err != nil {
		s.nodes.stop()
		return "the start failed", err
	}
	s.runningBinary = binary
	s.runningConfig = config
	s.serving = true
	s.output.printStatus("ready: built in %.1f s, started in %.1f s", built.Sub(began).Seconds(), time.Since(built).Seconds())
	return "", nil
}

// reportExits reports each node that exits by itself, until ctx ends.
func (s *devSession) reportExits(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case n := <-s.nodes.exits:
			s.runningBinary, s.serving = nil, s.serving && s.Split && !n.servesAPI
			summary := fmt.Sprintf("%s has ended (%s)", n.displayName, n.Wait())
			if s.serving {
				s.output.printStatus("%s; it starts again at the next change", summary)
			} else {
				s.respondWith503(summary)
			}
		}
	}
}

// reportFailure prints the error of a failed build or start. If an earlier build is still running, it keeps serving. Otherwise API
// requests get 503.
func (s *devSession) reportFailure(summary string, err error) {
	if explained, ok := errors.AsType[*exit.Error](err); ok && explained.Next != "" {
		err = fmt.Errorf("%w\n  → %s", err, explained.Next)
	}
	s.output.printLine(s.Err, "\n%v\n", err)
	if s.serving {
		s.output.printStatus("%s; the last good build keeps serving", summary)
	} else {
		s.respondWith503(summary)
	}
}

// respondWith503 makes the API port respond with 503, and prints the reason to the terminal.
func (s *devSession) respondWith503(reason string) {
	switch err := s.socket.startServing503(reason); {
	case err != nil:
		s.output.printStatus("%s, and requests wait until the next change: %v", reason, err)
	case s.socket.file != nil:
		s.output.printStatus("%s; requests get 503 until the next change", reason)
	default:
		s.output.printStatus("%s; waiting for the next change", reason)
	}
}

// absolutePath returns a clean, absolute path. A relative path starts from the folder base.
func absolutePath(base, path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(base, path)
}

// summarizePaths abbreviates a list of paths for a message, such as "main.go and 2 more".
func (s *devSession) summarizePaths(paths []string) string {
	first := paths[0]
	if short, err := filepath.Rel(s.Dir, first); err == nil && filepath.IsLocal(short) {
		first = short
	}
	if len(paths) > 1 {
		return fmt.Sprintf("%s and %d more", first, len(paths)-1)
	}
	return first
}
