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

// Options say what to run and how.
type Options struct {
	// Name is that of the program that runs dev.
	Name string
	// Dir is the working directory, as an absolute path. Package is the main package there; empty lets dev find it.
	Dir, Package string
	// CacheDir is a folder for binaries.
	CacheDir string
	// Split runs each module in a process of its own.
	Split bool
	// Flags and Env go to each node.
	Flags    Flags
	Env      []string
	Out, Err io.Writer
	// InitialPlan is the plan until a binary has been built. It may be zero.
	InitialPlan Plan
	// ConfigFiles are files that may hold the configuration, beside the one that a plan names.
	ConfigFiles []string
	// Listen opens the TCP port for a value of http.addr.
	Listen func(addr string) (net.Listener, error)
}

// session is one run of dev.
type session struct {
	Options
	output  *output
	builder *builder
	watcher *watcher
	socket  apiSocket
	nodes   nodeSet

	// plan is that of the last good binary.
	plan Plan
	// generatedDigests has the digest of each contract from when its files were generated.
	generatedDigests map[string][sha256.Size]byte
	// runningBinary and config are the binary and the configuration files that the nodes started with. running is nil unless all of them run.
	runningBinary os.FileInfo
	runningConfig map[string]fileStamp
	// serving says that a process takes the requests.
	serving bool
}

// Run keeps the program running from its latest source until ctx ends.
func Run(ctx context.Context, o Options) (err error) {
	s := &session{Options: o, output: &output{messages: o.Err}, plan: o.InitialPlan, generatedDigests: make(map[string][sha256.Size]byte)}
	if s.builder, err = newBuilder(ctx, o); err != nil {
		return unlessCanceled(ctx, err)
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
	s.output.report("building %s", s.builder.pkg)
	for err == nil {
		err = s.updateAndWatch(ctx)
	}
	return unlessCanceled(ctx, err)
}

func unlessCanceled(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// updateAndWatch brings the program up to date, and returns when its sources have changed again. A change cancels a build or a start.
func (s *session) updateAndWatch(ctx context.Context) error {
	began := time.Now()
	s.socket.stopRefusing()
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
	} else if summary, err := s.buildAndRestart(untilChange, current.stampsOf(s.watcher.configFiles), began); err != nil && untilChange.Err() == nil {
		s.reportFailure(summary, err)
	}
	s.reportExits(untilChange)
	watching.Wait()
	if err != nil {
		return err
	}
	s.output.report("%s changed; building", s.summarizePaths(changed))
	return nil
}

// generateContracts returns the sources after the generator has run for each contract that has changed. What the generator writes is among them, so
// it causes no further round. The generator's failure is no reason to end dev, so it is returned apart from err.
func (s *session) generateContracts(ctx context.Context) (current sources, generateErr, err error) {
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
		if generateErr = s.builder.generate(ctx, stale); generateErr != nil {
			return current, generateErr, ctx.Err()
		}
		s.generatedDigests = current.contractDigests
	}
}

// buildAndRestart builds the program and replaces its processes. With an error it returns what has failed.
func (s *session) buildAndRestart(ctx context.Context, config map[string]fileStamp, began time.Time) (summary string, err error) {
	binary, err := s.builder.build(ctx)
	if err != nil {
		return "the build failed", err
	}
	if os.SameFile(binary, s.runningBinary) && maps.Equal(config, s.runningConfig) {
		s.output.report("the program is the same, and keeps running")
		return "", nil
	}
	built := time.Now()
	plan, err := s.builder.readPlan(ctx, s.Flags)
	if err == nil {
		err = s.socket.open(plan.HTTP, s.Listen)
	}
	if err != nil {
		return "the new build cannot start", err
	}
	s.nodes.stop()
	s.plan, s.runningBinary, s.serving = plan, nil, false
	if err := s.nodes.start(ctx, plan, absolutePath(s.Dir, plan.DataDir), &s.socket); err != nil {
		s.nodes.stop()
		return "the start failed", err
	}
	s.runningBinary, s.runningConfig, s.serving = binary, config, true
	s.output.report("ready: built in %.1f s, started in %.1f s", built.Sub(began).Seconds(), time.Since(built).Seconds())
	return "", nil
}

// reportExits reports the nodes that end by themselves, until ctx ends.
func (s *session) reportExits(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case n := <-s.nodes.exits:
			s.runningBinary, s.serving = nil, s.serving && s.Split && !n.servesAPI
			summary := fmt.Sprintf("%s has ended (%s)", n.displayName, n.Wait())
			if s.serving {
				s.output.report("%s; it starts again at the next change", summary)
			} else {
				s.refuseRequests(summary)
			}
		}
	}
}

// reportFailure shows an error, and says what clients get now.
func (s *session) reportFailure(summary string, err error) {
	if explained, ok := errors.AsType[*exit.Error](err); ok && explained.Next != "" {
		err = fmt.Errorf("%w\n  → %s", err, explained.Next)
	}
	s.output.printLine(s.Err, "\n%v\n", err)
	if s.serving {
		s.output.report("%s; the last good build keeps serving", summary)
	} else {
		s.refuseRequests(summary)
	}
}

func (s *session) refuseRequests(reason string) {
	switch err := s.socket.startRefusing(reason); {
	case err != nil:
		s.output.report("%s, and requests wait until the next change: %v", reason, err)
	case s.socket.file != nil:
		s.output.report("%s; requests get 503 until the next change", reason)
	default:
		s.output.report("%s; waiting for the next change", reason)
	}
}

// absolutePath returns a clean, absolute path. A relative path starts from the folder base.
func absolutePath(base, path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(base, path)
}

// summarizePaths names the first of some files.
func (s *session) summarizePaths(paths []string) string {
	first := paths[0]
	if short, err := filepath.Rel(s.Dir, first); err == nil && filepath.IsLocal(short) {
		first = short
	}
	if len(paths) > 1 {
		return fmt.Sprintf("%s and %d more", first, len(paths)-1)
	}
	return first
}
