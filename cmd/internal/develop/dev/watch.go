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
	// debounceDelay is how long the files must stay unchanged before a build begins. An editor saves in several steps, and git changes
	// many files at once.
	debounceDelay = 100 * time.Millisecond
	// maxDebounceDelay is the longest time that a build waits for files to stop changing. It matters for a folder that changes all the
	// time.
	maxDebounceDelay = 2 * time.Second
)

// sourceWatcher detects changes in the program's source files. After a file system event, it compares all files with the previous snapshot.
// So it does not matter how an editor saves, or whether events are lost. A sourceWatcher is not safe for concurrent use.
type sourceWatcher struct {
	events  *fsnotify.Watcher
	scanner sourceScanner
	// dataDir is not watched. configFiles are the possible configuration files, which are watched.
	dataDir     string
	configFiles []string
}

func newWatcher(goMod, goWork string) (*sourceWatcher, error) {
	events, err := fsnotify.NewWatcher()
	if err != nil {
		return nil, explainWatchError("the source", err)
	}
	return &sourceWatcher{events: events, scanner: sourceScanner{goMod: goMod, goWork: goWork, packages: make(map[string]goPackage)}}, nil
}

// explainWatchError returns the error for a failure to watch files. It advises raising the system's limit on watches, which is the usual
// cause.
func explainWatchError(subject string, err error) error {
	return exit.Errorf("raise the system's limit: sysctl fs.inotify.max_user_watches and max_user_instances on Linux, ulimit -n on macOS",
		"cannot watch %s for changes: %v", subject, err)
}

// scan returns the current sources, and starts to watch their folders.
func (w *sourceWatcher) scan() (sourceSnapshot, error) {
	// Watch every folder anew in each scan, because a different folder may have been moved to the same path.
	for tried := make(map[string]bool); ; {
		s, added := w.scanner.scan(w.dataDir, w.configFiles), false
		for _, dir := range s.dirs {
			if tried[dir] {
				continue
			}
			if err := w.events.Add(dir); err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
				return s, explainWatchError(dir, err)
			}
			tried[dir], added = true, true
		}
		if !added { // otherwise scan again: a file may have appeared in a new folder before its watch began
			return s, nil
		}
	}
}

// awaitChange waits until the sources differ from old, and returns the changed paths.
func (w *sourceWatcher) awaitChange(ctx context.Context, old sourceSnapshot) ([]string, error) {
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
				continue // a write to another file, such as a log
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
