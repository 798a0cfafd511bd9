package dev

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestWatch saves ignored files before each watched file, and expects the watcher to report only the watched file.
func TestWatch(t *testing.T) {
	t.Parallel()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	save(t, dir, "app/go.mod", "module app\nreplace lib => ../lib\n")
	save(t, dir, "app/store/store.go", "package store\nimport \"embed\"\n//go:embed migrations \"web/*.html\" all:_assets\nvar f embed.FS\n")
	save(t, dir, "app/store/migrations/1.sql", "")
	save(t, dir, "app/store/_assets/a", "")
	save(t, dir, "app/nested/go.mod", "module nested\n")
	save(t, dir, "lib/go.mod", "module lib\n")
	save(t, dir, "etc/other.yaml", "")
	w, err := newWatcher(filepath.Join(dir, "app", "go.mod"), "")
	require.NoError(t, err)
	defer w.events.Close()
	w.dataDir, w.configFiles = filepath.Join(dir, "app", "data"), []string{filepath.Join(dir, "etc", "holon.yaml")}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	for i, watched := range []string{
		"app/new/deep/new.go", "app/new/deep/new.go", "app/store/migrations/postgres/2.sql", "app/store/web/a.html", "app/store/_assets/.b", "lib/lib.go",
		"etc/holon.yaml", "app/go.sum",
	} {
		before, err := w.scan()
		require.NoError(t, err)
		content := strings.Repeat("\n", i+1)
		for _, name := range []string{
			"app/a_test.go", "app/testdata/a.go", "app/data/a.go", "app/.git/a.go", "app/nested/a.go", "app/dev.log", "app/.#a.go", "etc/other.yaml",
			"app/store/migrations/.1.sql.swp", "app/store/migrations/1.sql~", "app/store/migrations/_draft.sql", "app/store/web/a.css",
		} {
			save(t, dir, name, content)
		}
		save(t, dir, watched, content)
		changed, err := w.awaitChange(ctx, before)
		require.NoError(t, err)
		require.Equal(t, []string{filepath.Join(dir, watched)}, changed)
	}

	// These changes need a watch on a folder that was created after the start, and then on another folder of the same name.
	path := filepath.Join(dir, "app", "new", "deep", "new.go")
	for _, change := range []func() error{
		func() error { return os.WriteFile(path, []byte("package deep"), 0o600) },
		func() error { return os.Rename(filepath.Join(dir, "app", "new"), filepath.Join(dir, "away")) },
		func() error { save(t, dir, "app/new/deep/new.go", "package another"); return nil },
		func() error { return os.WriteFile(path, nil, 0o600) },
	} {
		before, err := w.scan()
		require.NoError(t, err)
		require.NoError(t, change())
		changed, err := w.awaitChange(ctx, before)
		require.NoError(t, err)
		require.Equal(t, []string{path}, changed)
	}
}

// TestWatchFollowsLinks saves the targets of a linked file and of a linked package. Two links form a cycle, and one leads to a parent.
func TestWatchFollowsLinks(t *testing.T) {
	t.Parallel()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	for _, name := range []string{"app/go.mod", "files/a.go", "shared/deep/b.go", "loop/.keep"} {
		save(t, dir, name, "")
	}
	for link, target := range map[string]string{"app/a.go": "files/a.go", "app/lib": "shared", "shared/loop": "loop", "loop/back": "shared", "app/up": "."} {
		require.NoError(t, os.Symlink(filepath.Join(dir, target), filepath.Join(dir, link)))
	}
	w, err := newWatcher(filepath.Join(dir, "app", "go.mod"), "")
	require.NoError(t, err)
	defer w.events.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for saved, link := range map[string]string{"files/a.go": "app/a.go", "shared/deep/b.go": "app/lib/deep/b.go"} {
		before, err := w.scan()
		require.NoError(t, err)
		save(t, dir, saved, "package x")
		changed, err := w.awaitChange(ctx, before)
		require.NoError(t, err)
		require.Contains(t, changed, filepath.Join(dir, link))
	}
}
