package dev

import (
	"crypto/sha256"
	"fmt"
	"go/build"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"
)

// fileVersion is a file's size and modification time. It changes when the file is saved.
type fileVersion struct{ size, modified int64 }

// sourceSnapshot is a snapshot of the files that the program's build and start depend on.
type sourceSnapshot struct {
	files map[string]fileVersion
	// dirs are the folders to watch for new and changed source files.
	dirs []string
	// followedLinks are the real paths of the symbolic links to folders that the scan has followed.
	followedLinks []string
	// contractDigests maps the folder of each contract package to a hash of its hand-written files. A changed hash means that the
	// contract's code must be generated again.
	contractDigests map[string][sha256.Size]byte
}

// addFile adds a file, if it exists and is a regular file.
func (s *sourceSnapshot) addFile(path string) {
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
		s.files[path] = fileVersion{info.Size(), info.ModTime().UnixNano()}
	}
}

// addNonPackageFile adds a file that belongs to no package, such as the configuration. The file may not exist yet, and may be a symbolic
// link.
func (s *sourceSnapshot) addNonPackageFile(path string) {
	s.addFile(path)
	s.dirs = append(s.dirs, filepath.Dir(path))
	if target, err := filepath.EvalSymlinks(path); err == nil && target != path {
		s.addNonPackageFile(target)
	}
}

// watchLinkTarget also watches the folder of a file's target, if the file is a symbolic link. Saving the target changes nothing in the
// link's own folder.
func (s *sourceSnapshot) watchLinkTarget(path string, e fs.DirEntry) {
	if target, ok := linkTarget(path, e); ok {
		s.dirs = append(s.dirs, filepath.Dir(target))
	}
}

// isLinkToFollow reports whether an entry is a symbolic link that may lead to packages. To avoid cycles, it follows no link to one of
// the link's own parent folders, and no link twice.
func (s *sourceSnapshot) isLinkToFollow(path string, e fs.DirEntry) bool {
	target, ok := linkTarget(path, e)
	if !ok {
		return false
	}
	dir, _ := filepath.EvalSymlinks(filepath.Dir(path)) // it cannot fail if the link itself resolves
	link := filepath.Join(dir, e.Name())
	if below, err := filepath.Rel(target, dir); err != nil || filepath.IsLocal(below) || slices.Contains(s.followedLinks, link) {
		return false
	}
	s.followedLinks = append(s.followedLinks, link)
	return true
}

// linkTarget returns the real path of an entry, if the entry is a symbolic link to something that exists.
func linkTarget(path string, e fs.DirEntry) (target string, ok bool) {
	if e.Type()&fs.ModeSymlink == 0 {
		return "", false
	}
	target, err := filepath.EvalSymlinks(path)
	return target, err == nil
}

// changedSince returns the sorted paths of the files that are new, changed or deleted.
func (s sourceSnapshot) changedSince(old sourceSnapshot) (changed []string) {
	all := maps.Clone(s.files)
	maps.Copy(all, old.files)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if s.files[path] != old.files[path] {
			changed = append(changed, path)
		}
	}
	return changed
}

// fileVersions returns the size and modification time of each given file. Both are zero for a missing file.
func (s sourceSnapshot) fileVersions(paths []string) map[string]fileVersion {
	stamps := make(map[string]fileVersion)
	for _, path := range paths {
		stamps[path] = s.files[path]
	}
	return stamps
}

// sourceScanner finds the source files of the user's Go module or workspace. It also follows replace directives that point to local
// folders.
type sourceScanner struct {
	goMod, goWork string
	// packages caches the packages by folder. A package is read again only when its files have changed.
	packages map[string]goPackage
}

// goPackage holds the file versions, source hash and go: directives of the Go package in one folder.
type goPackage struct {
	files         map[string]fileVersion
	embedPatterns []string
	isContract    bool
	digest        [sha256.Size]byte
}

// scan returns the current sources. It skips files that it cannot read: the build reports those if they matter.
func (t *sourceScanner) scan(dataDir string, configFiles []string) sourceSnapshot {
	s := sourceSnapshot{files: make(map[string]fileVersion), contractDigests: make(map[string][sha256.Size]byte)}
	for _, path := range configFiles {
		s.addNonPackageFile(path)
	}
	if t.goWork != "" {
		s.addNonPackageFile(t.goWork)
	}
	for root, isMain := range t.moduleRoots() {
		s.addFile(filepath.Join(root, "go.mod"))
		s.addFile(filepath.Join(root, "go.sum"))
		s.addFile(filepath.Join(root, "vendor", "modules.txt"))
		t.walk(&s, root, dataDir, isMain)
	}
	return s
}

// moduleRoots returns the folders of the Go modules to scan. The value is true for the user's own module or workspace, and false for
// the target of a replace directive.
func (t *sourceScanner) moduleRoots() map[string]bool {
	roots := make(map[string]bool)
	addReplaced := func(from string, all []*modfile.Replace) {
		for _, r := range all {
			if dir := absolutePath(from, r.New.Path); r.New.Version == "" && !roots[dir] {
				roots[dir] = false
			}
		}
	}
	addMain := func(dir string) {
		roots[dir] = true
		raw, _ := os.ReadFile(filepath.Join(dir, "go.mod"))
		if mod, err := modfile.Parse("go.mod", raw, nil); err == nil {
			addReplaced(dir, mod.Replace)
		}
	}
	if t.goMod != os.DevNull {
		addMain(filepath.Dir(t.goMod))
	}
	raw, _ := os.ReadFile(t.goWork)
	if work, err := modfile.ParseWork("go.work", raw, nil); err == nil {
		for _, u := range work.Use {
			addMain(absolutePath(filepath.Dir(t.goWork), u.Path))
		}
		addReplaced(filepath.Dir(t.goWork), work.Replace)
	}
	return roots
}

// walk adds to s the source files of the package in dir, and of all packages below dir.
func (t *sourceScanner) walk(s *sourceSnapshot, dir, dataDir string, isUserModule bool) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return
	}
	s.dirs = append(s.dirs, dir)
	code := sourceSnapshot{files: make(map[string]fileVersion)}
	for _, e := range entries {
		switch name, path := e.Name(), filepath.Join(dir, e.Name()); {
		case ignoredByGo(name):
		case slices.Contains([]string{".go", ".s", ".c", ".h"}, filepath.Ext(name)) && !e.IsDir():
			if !strings.HasSuffix(name, "_test.go") {
				code.addFile(path)
				s.watchLinkTarget(path, e)
			}
		case !e.IsDir() && !s.isLinkToFollow(path, e):
		case path != dataDir && !slices.Contains([]string{"testdata", "vendor", "node_modules"}, name) && !containsGoMod(path):
			t.walk(s, path, dataDir, isUserModule)
		}
	}
	p := t.packages[dir]
	if !maps.Equal(p.files, code.files) {
		p = readPackage(dir, code.files)
		t.packages[dir] = p
	}
	maps.Copy(s.files, p.files)
	for _, pattern := range p.embedPatterns {
		s.addEmbeddedFiles(dir, pattern)
	}
	if p.isContract && isUserModule {
		s.contractDigests[dir] = p.digest
	}
}

// ignoredByGo reports whether the go command ignores a file or folder with this name.
func ignoredByGo(name string) bool { return name[0] == '.' || name[0] == '_' }

func containsGoMod(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "go.mod"))
	return err == nil
}

var (
	generateDirective = regexp.MustCompile(`(?m)^//go:generate .*` + generatorPackage)
	generatedHeader   = regexp.MustCompile(`(?m)^// Code generated .* DO NOT EDIT\.\r?$`)
)

// readPackage hashes the Go files of a folder, and finds their go:embed and go:generate directives.
func readPackage(dir string, files map[string]fileVersion) goPackage {
	p, digest, hasEmbeds := goPackage{files: files}, sha256.New(), false
	for _, path := range slices.Sorted(maps.Keys(files)) {
		raw, _ := os.ReadFile(path)
		if generatedHeader.Match(raw) {
			raw = nil // only the name of a generated file counts, so that a deleted file is generated again
		}
		fmt.Fprintf(digest, "%s %d %s", path, len(raw), raw)
		p.isContract = p.isContract || generateDirective.Match(raw)
		hasEmbeds = hasEmbeds || strings.Contains(string(raw), "//go:embed")
	}
	digest.Sum(p.digest[:0])
	if hasEmbeds {
		all := build.Default
		all.UseAllFiles = true // ignore build tags
		found, _ := all.ImportDir(dir, 0)
		p.embedPatterns = found.EmbedPatterns
	}
	return p
}

// addEmbeddedFiles adds the files that a //go:embed pattern matches, except for the temporary files of editors.
func (s *sourceSnapshot) addEmbeddedFiles(dir, pattern string) {
	pattern, withHidden := strings.CutPrefix(pattern, "all:")
	within := os.DirFS(dir)
	matches, _ := fs.Glob(within, pattern)
	for _, match := range matches {
		s.dirs = append(s.dirs, filepath.Dir(filepath.Join(dir, match)))
		_ = fs.WalkDir(within, match, func(name string, e fs.DirEntry, err error) error {
			switch skip := name != match && !withHidden && e != nil && ignoredByGo(e.Name()); {
			case err != nil:
			case e.IsDir() && skip:
				return fs.SkipDir
			case e.IsDir():
				s.dirs = append(s.dirs, filepath.Join(dir, name))
			case !skip && !editorTempFile.MatchString(e.Name()):
				s.addFile(filepath.Join(dir, name))
			}
			return nil
		})
	}
}

// editorTempFile matches the backups, locks and swap files of Vim, Emacs and JetBrains.
var editorTempFile = regexp.MustCompile(`~$|^\.?#|^\..*\.sw.$|^4913$|___jb_\w+___$|^\.DS_Store$`)
