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
	// Cache is a folder for binaries.
	Cache string
	// Split runs each module in a process of its own.
	Split bool
	// Flags and Env go to each node.
	Flags    Flags
	Env      []string
	Out, Err io.Writer
	// First is the plan until a binary has been built. It may be zero.
	First Plan
	// Configs are files that may hold the configuration, beside the one that a plan names.
	Configs []string
	// Listen opens the TCP port for a value of http.addr.
	Listen func(addr string) (net.Listener, error)
}

// session is one run of dev.
type session struct {
	Options
	output  *output
	builder *builder
	watcher *watcher
	socket  socket
	fleet   fleet

	// plan is that of the last good binary.
	plan Plan
	// generated has the digest of each contract from when its files were generated.
	generated map[string][sha256.Size]byte
	// running and config are the binary and the configuration files that the nodes started with. running is nil unless all of them run.
	running os.FileInfo
	config  map[string]stamp
	// serving says that a process takes the requests.
	serving bool
}

// Run keeps the program running from its latest source until ctx ends.
func Run(ctx context.Context, o Options) (err error) {
	s := &session{Options: o, output: &output{own: o.Err}, plan: o.First, generated: make(map[string][sha256.Size]byte)}
	if s.builder, err = newBuilder(ctx, o); err != nil {
		return unlessEnded(ctx, err)
	}
	if s.watcher, err = newWatcher(s.builder.goMod, s.builder.goWork); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.watcher.events.Close()) }()
	if err := s.socket.open(o.First.HTTP, o.Listen); err != nil {
		return err
	}
	defer s.socket.close()
	s.fleet = fleet{Options: o, binary: s.builder.binary, output: s.output}
	defer s.fleet.stop()
	s.output.say("building %s", s.builder.pkg)
	for err == nil {
		err = s.round(ctx)
	}
	return unlessEnded(ctx, err)
}

func unlessEnded(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// round brings the program up to date, and returns when its sources have changed again. A change cancels a build or a start.
func (s *session) round(ctx context.Context) error {
	began := time.Now()
	s.socket.hold()
	now, notGenerated, err := s.generate(ctx)
	if err != nil {
		return err
	}
	unchanged, cancel := context.WithCancel(ctx)
	var changed []string
	var watching sync.WaitGroup
	watching.Go(func() {
		defer cancel()
		changed, err = s.watcher.await(ctx, now)
	})
	if notGenerated != nil {
		s.fail("go generate failed", notGenerated)
	} else if what, err := s.update(unchanged, now.only(s.watcher.configs), began); err != nil && unchanged.Err() == nil {
		s.fail(what, err)
	}
	s.supervise(unchanged)
	watching.Wait()
	if err != nil {
		return err
	}
	s.output.say("%s changed; building", s.inWords(changed))
	return nil
}

// generate returns the sources after the generator has run for each contract that has changed. What the generator writes is among them, so
// it causes no further round. The generator's failure is no reason to end dev, so it is returned apart from err.
func (s *session) generate(ctx context.Context) (now sources, failed, err error) {
	s.watcher.dataDir, s.watcher.configs = absolutePath(s.Dir, s.plan.DataDir), nil
	for _, path := range append(slices.Clone(s.Configs), s.plan.Config) {
		if path != "" {
			s.watcher.configs = append(s.watcher.configs, absolutePath(s.Dir, path))
		}
	}
	for {
		if now, err = s.watcher.scan(); err != nil {
			return now, nil, err
		}
		stale := slices.DeleteFunc(slices.Sorted(maps.Keys(now.contracts)), func(dir string) bool { return s.generated[dir] == now.contracts[dir] })
		if len(stale) == 0 {
			return now, nil, nil
		}
		if failed = s.builder.generate(ctx, stale); failed != nil {
			return now, failed, ctx.Err()
		}
		s.generated = now.contracts
	}
}

// update builds the program and replaces its processes. With an error it returns what has failed.
func (s *session) update(ctx context.Context, config map[string]stamp, began time.Time) (what string, err error) {
	binary, err := s.builder.build(ctx)
	if err != nil {
		return "the build failed", err
	}
	if os.SameFile(binary, s.running) && maps.Equal(config, s.config) {
		s.output.say("the program is the same, and keeps running")
		return "", nil
	}
	built := time.Now()
	plan, err := s.builder.plan(ctx, s.Flags)
	if err == nil {
		err = s.socket.open(plan.HTTP, s.Listen)
	}
	if err != nil {
		return "the new build cannot start", err
	}
	s.fleet.stop()
	s.plan, s.running, s.serving = plan, nil, false
	if err := s.fleet.start(ctx, plan, absolutePath(s.Dir, plan.DataDir), &s.socket); err != nil {
		s.fleet.stop()
		return "the start failed", err
	}
	s.running, s.config, s.serving = binary, config, true
	s.output.say("ready: built in %.1f s, started in %.1f s", built.Sub(began).Seconds(), time.Since(built).Seconds())
	return "", nil
}

// supervise reports the nodes that end by themselves, until ctx ends.
func (s *session) supervise(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case n := <-s.fleet.exits:
			s.running, s.serving = nil, s.serving && s.Split && !n.public
			what := fmt.Sprintf("%s has ended (%s)", n.title, n.Wait())
			if s.serving {
				s.output.say("%s; it starts again at the next change", what)
			} else {
				s.refuse(what)
			}
		}
	}
}

// fail shows an error, and says what clients get now.
func (s *session) fail(what string, err error) {
	if explained, ok := errors.AsType[*exit.Error](err); ok && explained.Next != "" {
		err = fmt.Errorf("%w\n  → %s", err, explained.Next)
	}
	s.output.write(s.Err, "\n%v\n", err)
	if s.serving {
		s.output.say("%s; the last good build keeps serving", what)
	} else {
		s.refuse(what)
	}
}

func (s *session) refuse(why string) {
	switch err := s.socket.refuse(why); {
	case err != nil:
		s.output.say("%s, and requests wait until the next change: %v", why, err)
	case s.socket.file != nil:
		s.output.say("%s; requests get 503 until the next change", why)
	default:
		s.output.say("%s; waiting for the next change", why)
	}
}

// absolutePath returns a clean, absolute path. A relative path starts from the folder base.
func absolutePath(base, path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(base, path)
}

// inWords names the first of some files.
func (s *session) inWords(paths []string) string {
	first := paths[0]
	if short, err := filepath.Rel(s.Dir, first); err == nil && filepath.IsLocal(short) {
		first = short
	}
	if len(paths) > 1 {
		return fmt.Sprintf("%s and %d more", first, len(paths)-1)
	}
	return first
}
