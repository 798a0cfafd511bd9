package dev

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/fsnotify/fsnotify"

	"holon/cmd/internal/terminal/exit"
)

const (
	// debounceDelay is how long the files must rest before a build begins: an editor saves in several steps, and git changes many files.
	debounceDelay = 100 * time.Millisecond
	// maxDebounceDelay ends that wait in a folder that never rests.
	maxDebounceDelay = 2 * time.Second
)

// watcher finds out when the sources change. An event only makes it compare them with what they were, so it does not matter how an editor
// saves, or whether events are lost. It is used by one goroutine at a time.
type watcher struct {
	events  *fsnotify.Watcher
	scanner sourceScanner
	// dataDir is left out, and configs are files that may hold the configuration.
	dataDir     string
	configFiles []string
}

func newWatcher(goMod, goWork string) (*watcher, error) {
	events, err := fsnotify.NewWatcher()
	if err != nil {
		return nil, watchError("the source", err)
	}
	return &watcher{events: events, scanner: sourceScanner{goMod: goMod, goWork: goWork, packages: make(map[string]goPackage)}}, nil
}

func watchError(subject string, err error) error {
	return exit.Errorf("raise the system's limit: sysctl fs.inotify.max_user_watches and max_user_instances on Linux, ulimit -n on macOS",
		"cannot watch %s for changes: %v", subject, err)
}

// scan returns the sources as they are now, and watches their folders.
func (w *watcher) scan() (sources, error) {
	// Each folder is added again at each scan: another one may have been moved to its place.
	for tried := make(map[string]bool); ; {
		s, added := w.scanner.scan(w.dataDir, w.configFiles), false
		for _, dir := range s.dirs {
			if tried[dir] {
				continue
			}
			if err := w.events.Add(dir); err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
				return s, watchError(dir, err)
			}
			tried[dir], added = true, true
		}
		if !added { // else a file may have appeared in a new folder before its watch began
			return s, nil
		}
	}
}

// awaitChange returns the files that differ from the given sources, as soon as there are any.
func (w *watcher) awaitChange(ctx context.Context, old sources) ([]string, error) {
	var due <-chan time.Time
	var deadline time.Time
	for {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-due:
			current, err := w.scan()
			if changed := current.changedSince(old); err != nil || changed != nil {
				return changed, err
			}
			due = nil
			continue
		case e := <-w.events.Events:
			if _, known := old.files[e.Name]; !known && !e.Has(fsnotify.Create|fsnotify.Rename|fsnotify.Remove) {
				continue // such as a line in a log file
			}
		case err := <-w.events.Errors:
			if !errors.Is(err, fsnotify.ErrEventOverflow) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
				return nil, fmt.Errorf("cannot watch the source for changes: %w", err)
			}
		}
		if due == nil {
			deadline = time.Now().Add(maxDebounceDelay)
		}
		due = time.After(min(debounceDelay, time.Until(deadline)))
	}
}
