package docs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	codeBlock   = regexp.MustCompile("(?ms)^ *```(?:go|sql)\n(.*?)^ *```$")
	indentation = regexp.MustCompile(`(?m)^[ \t]+`)
	quoted      = regexp.MustCompile("`([^`]+)`")
)

// TestRecipes finds each block of code of two pages in the program in examples/recipes, whose own tests compile and run it.
func TestRecipes(t *testing.T) {
	t.Parallel()
	source := "\n"
	require.NoError(t, fs.WalkDir(os.DirFS("."), "examples/recipes", func(name string, d fs.DirEntry, err error) error {
		if ext := path.Ext(name); err == nil && !d.IsDir() && (ext == ".go" || ext == ".sql") {
			source += indentation.ReplaceAllString(read(t, name), "")
		}
		return err
	}))
	for _, page := range []string{"recipes.md", "brokers.md"} {
		blocks := codeBlock.FindAllStringSubmatch(read(t, page), -1)
		require.NotEmpty(t, blocks)
		for _, block := range blocks {
			if !strings.Contains(source, "\n"+indentation.ReplaceAllString(block[1], "")) {
				t.Errorf("no file in docs/examples/recipes has this block of %s:\n%s", page, block[1])
			}
		}
	}
}

// TestReference checks that each name in the first column of reference.md is declared, with a doc comment, in the package of its heading.
func TestReference(t *testing.T) {
	t.Parallel()
	sections := strings.Split(read(t, "reference.md"), "\n## holon/")[1:]
	require.NotEmpty(t, sections)
	for _, section := range sections {
		dir, rows, _ := strings.Cut(section, "\n")
		has, listed := documented(t, filepath.Join("..", dir)), 0
		for row := range strings.Lines(rows) {
			first, _, _ := strings.Cut(strings.TrimPrefix(row, "|"), "|")
			for _, name := range quoted.FindAllStringSubmatch(first, -1) {
				if listed++; !has[name[1]] {
					t.Errorf("reference.md lists %s, which holon/%s does not declare with a doc comment", name[1], dir)
				}
			}
		}
		require.NotZero(t, listed, dir)
	}
}

// documented reports for each name of a package whether it has a doc comment. Methods are named Type.Method.
func documented(t *testing.T, dir string) map[string]bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(t, err)
	has := make(map[string]bool)
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, decl := range file.Decls {
			switch d := decl.(type) {
			case *ast.FuncDecl:
				has[receiver(d)+d.Name.Name] = d.Doc != nil
			case *ast.GenDecl:
				for _, spec := range d.Specs {
					switch s := spec.(type) {
					case *ast.TypeSpec:
						has[s.Name.Name] = d.Doc != nil || s.Doc != nil
					case *ast.ValueSpec:
						for _, n := range s.Names {
							has[n.Name] = d.Doc != nil || s.Doc != nil
						}
					}
				}
			}
		}
	}
	return has
}

// receiver returns "Type." for a method, and "" for a function.
func receiver(f *ast.FuncDecl) string {
	if f.Recv != nil {
		for node := range ast.Preorder(f.Recv.List[0].Type) {
			if name, ok := node.(*ast.Ident); ok {
				return name.Name + "."
			}
		}
	}
	return ""
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	return string(text)
}
