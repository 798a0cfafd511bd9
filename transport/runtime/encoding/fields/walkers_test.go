package fields_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// allowedWalkers lists the functions that may list a struct's fields by themselves, because no encoder sees those structs as a whole.
var allowedWalkers = []string{
	"transport/runtime/encoding/fields/fields.go: fieldsOf",

	// settings
	"configs/runtime/loader/schema.go: addStruct",

	// the times and empty lists in a flow's input, whatever their encoding
	"modules/runtime/work/flow/input.go: normalize",

	// the parameters of constructors, and the functions in a client
	"modules/runtime/kernel/clients/clients.go: nilFunctionTypes",
	"modules/runtime/kernel/wiring/inspect.go: dependencyKeysOfType",

	// the parameters and headers of HTTP, which follow Go's rules for promoted fields
	"transport/runtime/http/binding/check.go: CheckOutput",
	"transport/runtime/http/binding/check.go: hasVisibleField",
	"transport/runtime/http/httpapi/output.go: newRouteOutput",
}

func TestNoOtherCodeWalksThroughStructs(t *testing.T) {
	t.Parallel()
	repository := os.DirFS("../../../..")
	var found []string
	require.NoError(t, fs.WalkDir(repository, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "bin", "testdata"}, entry.Name()) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		source, err := fs.ReadFile(repository, path)
		for _, function := range walkersIn(t, string(source)) {
			found = append(found, path+": "+function)
		}
		return err
	}))
	require.ElementsMatch(t, allowedWalkers, found, "use package fields, or shape.Encoding.StructFields, for the types of contracts")
}

func TestWalkersAreFound(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"counts", "ranges", "lists"}, walkersIn(t, `package p
		import "reflect"
		func counts(t reflect.Type) { for range t.NumField() {} }
		func ranges(v reflect.Value) { for range v.Fields() {} }
		func lists(t reflect.Type) { reflect.VisibleFields(t) }
		func protobuf(m descriptor) { for range m.Fields().Len() {} }`))
}

// walkersIn returns the functions of a Go file that list the fields of a struct.
func walkersIn(t *testing.T, source string) (functions []string) {
	if !strings.Contains(source, `"reflect"`) {
		return nil
	}
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	require.NoError(t, err)
	for _, declaration := range file.Decls {
		name := "a variable"
		if function, ok := declaration.(*ast.FuncDecl); ok {
			name = function.Name.Name
		}
		if slices.ContainsFunc(slices.Collect(ast.Preorder(declaration)), listsFields) {
			functions = append(functions, name)
		}
	}
	return functions
}

func listsFields(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.SelectorExpr:
		return node.Sel.Name == "NumField" || node.Sel.Name == "VisibleFields"
	case *ast.RangeStmt:
		call, ok := node.X.(*ast.CallExpr)
		if !ok {
			return false
		}
		method, ok := call.Fun.(*ast.SelectorExpr)
		return ok && method.Sel.Name == "Fields"
	default:
		return false
	}
}
