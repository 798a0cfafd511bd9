package compat_test

import (
	"flag"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/exp/apidiff"
)

var update = flag.Bool("update", false, "record the present API as that of a new release")

// TestAPI checks that programs which compiled with the latest release still compile.
func TestAPI(t *testing.T) {
	imports, err := currentImporter()
	require.NoError(t, err)
	paths, err := publicPackages()
	require.NoError(t, err)
	files, err := filepath.Glob(releasedAPIFile("*"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	released := make(map[string][]byte)
	for _, file := range files {
		path := "holon/" + strings.ReplaceAll(strings.TrimSuffix(filepath.Base(file), ".go"), "_", "/")
		released[path], err = os.ReadFile(file)
		require.NoError(t, err)
	}
	require.Empty(t, incompatibleChanges(t, released, imports, paths), `Programs written for the latest release would no longer compile.
Keep the names that they use, and add the new ones beside them. A type may move if it leaves an alias.`)
	if *update {
		for _, file := range files {
			require.NoError(t, os.Remove(file))
		}
		for path, text := range renderAPI(t, imports, paths, false) {
			require.NoError(t, os.WriteFile(releasedAPIFile(path), text, 0o644))
		}
	}
}

// releasedAPIFile returns the file that records the released API of a package.
func releasedAPIFile(path string) string {
	return filepath.Join("testdata", "api", strings.ReplaceAll(strings.TrimPrefix(path, "holon/"), "/", "_")+".go")
}

// incompatibleChanges lists the breaking changes from the released API to the current packages, which paths lists.
func incompatibleChanges(t *testing.T, released map[string][]byte, now types.Importer, paths []string) (changes []string) {
	t.Helper()
	before := sourceImporter(t, released, now)
	oldPaths := slices.DeleteFunc(slices.Collect(maps.Keys(released)), isInternal)
	for _, path := range oldPaths {
		if !slices.Contains(paths, path) {
			changes = append(changes, "package "+path+": removed")
		}
	}
	for _, change := range apidiff.Changes(mergeIntoOnePackage(t, before, oldPaths), mergeIntoOnePackage(t, now, paths)).Changes {
		if !change.Compatible {
			changes = append(changes, change.Message)
		}
	}
	return changes
}

// mergeIntoOnePackage returns the API of several packages as one package, because apidiff follows aliases only within a package. The
// merged declarations are unexported. Each name that programs can import gets an exported entry, such as "Exported holon/cmd.Main".
func mergeIntoOnePackage(t *testing.T, imports types.Importer, paths []string) *types.Package {
	t.Helper()
	all, err := sourceImporter(t, renderAPI(t, imports, paths, true), imports).Import(mergedPath)
	require.NoError(t, err)
	for _, path := range paths {
		for _, original := range exportedObjects(t, imports, path) {
			name := "Exported " + path + "." + original.Name()
			switch o := all.Scope().Lookup(mergedName(original)).(type) {
			case *types.Const:
				all.Scope().Insert(types.NewConst(0, all, name, o.Type(), o.Val()))
			case *types.Var:
				all.Scope().Insert(types.NewVar(0, all, name, o.Type()))
			case *types.Func:
				all.Scope().Insert(types.NewFunc(0, all, name, o.Signature()))
			case *types.TypeName:
				typ := types.Unalias(o.Type())
				if alias, ok := o.Type().(*types.Alias); ok && alias.TypeParams().Len() > 0 {
					if named, ok := typ.(*types.Named); ok {
						typ = named.Origin() // apidiff does not match a generic type with an instance
					}
				}
				all.Scope().Insert(types.NewTypeName(0, all, name, typ))
			}
		}
	}
	return all
}
