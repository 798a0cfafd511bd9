package docs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// TestEveryExportedNameIsForAuthors keeps holon's workings out of the packages that authors import.
func TestEveryExportedNameIsForAuthors(t *testing.T) {
	t.Parallel()
	require.Empty(t, unreachedNames(t, os.DirFS("..")),
		"no page of the manual, example or generated file reaches these names: move them below a folder runtime or internal, or document them")
}

func TestUnreachedNames(t *testing.T) {
	t.Parallel()
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	repository := fstest.MapFS{
		"modules/shelf/shelf.go": file(`package shelf
			func Open(Options) *Shelf { return newShelf(InBody) }
			type Options struct { Kind Kind; hidden InHiddenField }
			type Kind int
			const ( Wood Kind = iota; Steel )
			type Shelf struct{}
			func (*Shelf) Take() Book
			type Book struct{}
			type InHiddenField int
			var InBody, InExample, InSpan, InUpgradeStep, OnOtherPage int`),
		"modules/runtime/rack/rack.go": file("package rack\nvar Hidden int"),
		"docs/shelves.md":              file("Call `shelf.Open`, and read `InSpan`."),
		"docs/other.md":                file("Read `OnOtherPage`."),
		"docs/releases.md":             file("Remove `shelf.InUpgradeStep`."),
		"docs/examples/home/main.go":   file("package main\nvar _ = shelf.InExample"),
	}
	require.Equal(t, []string{"shelf.InBody", "shelf.InHiddenField", "shelf.InUpgradeStep", "shelf.OnOtherPage"}, unreachedNames(t, repository))
}

var (
	// publicSource matches the Go files of the packages for authors, unless notPublic matches too. Package cluster is for cmd, and for the
	// modules that come with holon.
	publicSource = regexp.MustCompile(`^(cmd/[^/]+|(configs|modules|transport)/.+)\.go$`)
	notPublic    = regexp.MustCompile(`/(internal|runtime|testdata)/|_test\.go$`)
	// authorsCode matches the examples, the templates and the generated files.
	authorsCode = regexp.MustCompile(`^(docs/examples|modules/order|cmd/internal/develop/scaffold/templates)/.*\.go(\.txt)?$|\.gen\.go$`)
	// userPage matches the manual. Its page releases.md does not count, because it also names what is gone.
	userPage = regexp.MustCompile(`^(README|docs/.+)\.md$`)

	qualifiedName = regexp.MustCompile(`\b([a-z]\w*)\.[A-Z]\w*`)
	nameInSpan    = regexp.MustCompile("`\\*?([A-Z]\\w*)[`({\\[]")
)

// nameGraph has the exported names of the public packages, each as package.Name.
type nameGraph struct {
	declared []string
	// leadsTo lists the names that a user of a name meets: those in its signature, fields and methods, and the constants of a type.
	leadsTo map[string][]string
	roots   []string
}

// unreachedNames returns the exported names of the public packages to which no user doc, example or generated file leads.
func unreachedNames(t *testing.T, repository fs.FS) []string {
	t.Helper()
	g := nameGraph{leadsTo: make(map[string][]string)}
	require.NoError(t, fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		isPublic := publicSource.MatchString(name) && !notPublic.MatchString(name)
		isPage := userPage.MatchString(name) && name != "docs/releases.md"
		isAuthorsCode := authorsCode.MatchString(name)
		if err != nil || entry.IsDir() || !isPublic && !isPage && !isAuthorsCode {
			return err
		}
		text, err := fs.ReadFile(repository, name)
		require.NoError(t, err)
		if isPage || isAuthorsCode {
			g.addMentions(string(text), isPage)
		}
		if isPublic {
			file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
			require.NoError(t, err)
			g.addDeclarations(file, strings.HasSuffix(name, ".gen.go"))
		}
		return nil
	}))
	reached := make(map[string]bool)
	for queue := g.roots; len(queue) > 0; queue = queue[1:] {
		if name := queue[0]; !reached[name] {
			reached[name] = true
			queue = append(queue, g.leadsTo[name]...)
		}
	}
	slices.Sort(g.declared)
	return slices.DeleteFunc(g.declared, func(name string) bool { return reached[name] })
}

// addMentions adds the names in a text as roots. A page may leave out the package of a name, if it names that package elsewhere.
func (g *nameGraph) addMentions(text string, isPage bool) {
	packages := make(map[string]bool)
	for _, match := range qualifiedName.FindAllStringSubmatch(text, -1) {
		g.roots = append(g.roots, match[0])
		packages[match[1]] = true
	}
	if !isPage {
		return
	}
	for _, match := range nameInSpan.FindAllStringSubmatch(text, -1) {
		for pkg := range packages {
			g.roots = append(g.roots, pkg+"."+match[1])
		}
	}
}

func (g *nameGraph) addDeclarations(file *ast.File, isGenerated bool) {
	pkg := file.Name.Name
	declare := func(id *ast.Ident, shown ...ast.Node) {
		name := pkg + "." + id.Name
		g.leadsTo[name] = append(g.leadsTo[name], namesIn(pkg, shown...)...)
		if id.IsExported() {
			g.declared = append(g.declared, name)
		}
		if isGenerated || name == pkg+".Contract" { // the generated file contract.golden lists what a module's Contract leads to
			g.roots = append(g.roots, name)
		}
	}
	for _, decl := range file.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			if decl.Recv == nil {
				declare(decl.Name, decl.Type)
			} else if decl.Name.IsExported() {
				receiver := namesIn(pkg, decl.Recv.List[0].Type)[0]
				g.leadsTo[receiver] = append(g.leadsTo[receiver], namesIn(pkg, decl.Type)...)
			}
		case *ast.GenDecl:
			for _, spec := range decl.Specs {
				switch spec := spec.(type) {
				case *ast.TypeSpec:
					declare(spec.Name, spec.Type)
				case *ast.ValueSpec:
					for _, id := range spec.Names {
						declare(id, spec)
					}
				}
			}
			if decl.Tok == token.CONST {
				g.joinConstants(pkg, decl)
			}
		}
	}
}

// joinConstants lets each constant of a group, and their type, lead to all of them, because go doc shows them together.
func (g *nameGraph) joinConstants(pkg string, group *ast.GenDecl) {
	var names []string
	for _, spec := range group.Specs {
		spec := spec.(*ast.ValueSpec)
		if spec.Type != nil && ast.IsExported(types.ExprString(spec.Type)) {
			names = append(names, namesIn(pkg, spec.Type)...)
		}
		for _, id := range spec.Names {
			names = append(names, pkg+"."+id.Name)
		}
	}
	for _, name := range names {
		g.leadsTo[name] = append(g.leadsTo[name], names...)
	}
}

// namesIn returns the names that some syntax of the package pkg refers to, apart from those in unexported fields.
func namesIn(pkg string, nodes ...ast.Node) (names []string) {
	for _, node := range nodes {
		if node == nil {
			continue
		}
		ast.Inspect(node, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.StructType:
				for _, field := range node.Fields.List {
					if len(field.Names) == 0 || field.Names[0].IsExported() {
						names = append(names, namesIn(pkg, field.Type)...)
					}
				}
			case *ast.Field:
				names = append(names, namesIn(pkg, node.Type)...)
			case *ast.ValueSpec:
				names = append(names, namesIn(pkg, node.Type)...)
				for _, value := range node.Values {
					names = append(names, namesIn(pkg, value)...)
				}
			case *ast.SelectorExpr:
				if qualifier, ok := node.X.(*ast.Ident); ok {
					names = append(names, qualifier.Name+"."+node.Sel.Name)
				}
			case *ast.Ident:
				names = append(names, pkg+"."+node.Name)
			default:
				return true
			}
			return false
		})
	}
	return names
}
