package generate

import (
	"go/ast"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// newGoModuleDir creates a temporary folder with a go.mod and the given files.
func newGoModuleDir(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, generatedFile{filepath.Join(dir, "go.mod"), []byte("module example.com/shop\n")}.write())
	for name, text := range files {
		require.NoError(t, generatedFile{filepath.Join(dir, name), []byte(text)}.write())
	}
	return dir
}

func readText(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return string(text)
}

const (
	contractSource = "package note\nvar Contract = contract.Contract{Module: \"note\", Methods: methods}\ntype R struct{}\n"
	// fileHeader takes exactly one line, so the source text of a test case begins at line 2.
	fileHeader = "package note; import \"context\"\n"
	getMethod  = "Get(context.Context, R) (R, error)\n"
)

func serviceInterface(methods string) string { return "type Service interface {\n" + methods + "}\n" }

func TestErrorsNamePlaceAndRemedy(t *testing.T) {
	t.Parallel()
	const form = `a.go:3: Service.Get must .* Get\(ctx context.Context, r GetRequest\) \(GetReply, error\). .* call Service, write //holon:skip`
	for text, wantError := range map[string]string{
		serviceInterface("Get(R) (R, error)\n"):                                                    form,
		serviceInterface("Get(context.Context, R) error\n"):                                        form,
		serviceInterface("Get(context.Context, R)\n"):                                              form,
		serviceInterface("Get(ctx context.Context, a, b R) (R, error)\n"):                          form,
		serviceInterface("Get(R, R) (R, error)\n"):                                                 form,
		serviceInterface("Get(context.Context, R) (R, bool)\n"):                                    form,
		serviceInterface("get(context.Context, R) (R, error)\n"):                                   `a.go:3: Service.get must be exported`,
		serviceInterface("Get(context.Context, ...R) (R, error)\n"):                                `a.go:3: this type cannot be a request or a reply: declare a struct`,
		serviceInterface("Get(context.Context, R) (chan R, error)\n"):                              `a.go:3: this type cannot be`,
		serviceInterface("Get(context.Context, []Q) (R, error)\n"):                                 `a.go:3: package note has no type Q: declare it`,
		serviceInterface("Get(context.Context, x.R) (R, error)\n"):                                 `a.go:3: this file has no import named x: add it`,
		serviceInterface("Get(context.Context, q) (R, error)\n") + "type q int":                    `a.go:3: callers cannot use the type q: export it`,
		serviceInterface("context.Context\n"):                                                      `a.go:3: Service embeds something other .* write out its methods`,
		"type Service[T any] interface{}":                                                          `a.go:2: interface Service has type parameters: remove them`,
		"type service interface{}":                                                                 `a.go:1: package note has no exported interface`,
		serviceInterface("//holon:idempotnt\n" + getMethod):                                        `a.go:3: unknown option "idempotnt" of a method: use idempotent, callers=`,
		serviceInterface("//holon:idempotent=false\n" + getMethod):                                 `a.go:3: unknown option "idempotent=false"`,
		serviceInterface("//holon:\n" + getMethod):                                                 `a.go:3: //holon: has no option`,
		serviceInterface("//holon:callers=a, b\n" + getMethod):                                     `a.go:3: bad caller "": .* no spaces`,
		serviceInterface("//holon:callers=a,none\n" + getMethod):                                   `a.go:3: bad caller "none"`,
		serviceInterface("//holon:callers=a\n//holon:callers=b\n" + getMethod):                     `a.go:4: option "callers=b" is given twice`,
		serviceInterface("//holon:name=note.get\n" + getMethod):                                    `a.go:3: bad option .* without the module`,
		serviceInterface("//holon:var=get\n" + getMethod):                                          `a.go:3: bad option .* exported Go name`,
		serviceInterface("// holon:callers=node\n" + getMethod):                                    `a.go:3: options begin with //holon:, without a space`,
		serviceInterface("//holon:callers=node\n\n" + getMethod):                                   `a.go:3: this comment belongs to no method`,
		"//holon:callers=node\n" + serviceInterface(getMethod):                                     `a.go:2: an interface takes only //holon:skip`,
		serviceInterface(getMethod) + "type Get int":                                               `a.go:3: the variable for Service.Get .*a.go:5: .* write //holon:var=GetMethod`,
		serviceInterface(getMethod) + "var methods int":                                            `a.go:5: methods is the name of the generated list`,
		serviceInterface(getMethod + "//holon:name=get\nBe" + getMethod):                           `a.go:5: BeGet and Get at .*a.go:3 are both note.get on the wire`,
		serviceInterface(getMethod + "//holon:var=Get\nBe" + getMethod):                            `a.go:5: BeGet and Get at .*a.go:3 both have the variable Get`,
		serviceInterface("Größe(context.Context, R) (R, error)\n"):                                 `a.go:3: Größe has no name in snake_case: write //holon:name=`,
		serviceInterface(getMethod) + "type B interface {\n//holon:idempotent\n" + getMethod + "}": `a.go:7: B.Get differs in types or options from Service.Get at .*a.go:3`,
		serviceInterface("//holon:a\n" + getMethod + "//holon:b\nBe" + getMethod):                  `(?s)a.go:3: unknown option.*a.go:5: unknown option`,
		"type Service interface {":                                                                 `a.go:2:\d+: expected`,
	} {
		dir := newGoModuleDir(t, map[string]string{"a.go": fileHeader + text, "contract.go": contractSource})
		err := Write(dir)
		require.Error(t, err, text)
		require.Regexp(t, wantError, err.Error(), text)
		require.NoFileExists(t, filepath.Join(dir, methodsFileName))
	}
}

func TestErrorsAroundTheInterfaces(t *testing.T) {
	t.Parallel()
	for wantError, row := range map[string]struct{ file, text string }{
		`must declare: var Contract = contract.Contract{Module: "note"`: {"contract.go", "package note\ntype R int"},
		"contract.go:2: Contract does not use the generated list":       {"contract.go", strings.Replace(contractSource, "methods", "nil", 1)},
		"contract.go:2: Contract has no valid module name":              {"contract.go", strings.Replace(contractSource, `"note"`, "name()", 1)},
		"calls.go:2: NewClient is generated into this package":          {"internal/api/calls.go", "package api\nfunc NewClient() {}"},
		"methods.gen.go is not generated, and would be overwritten":     {methodsFileName, "package note"},
	} {
		files := map[string]string{"a.go": fileHeader + serviceInterface(getMethod), "contract.go": contractSource}
		files[row.file] = row.text
		require.ErrorContains(t, Write(newGoModuleDir(t, files)), wantError)
	}
	require.ErrorContains(t, Write(newGoModuleDir(t, nil)), "has no Go files")
}

func TestCheckAndWrite(t *testing.T) {
	t.Parallel()
	dir := newGoModuleDir(t, map[string]string{
		"note/a.go": fileHeader + goGenerateDirective + "\n" + serviceInterface(getMethod), "note/contract.go": contractSource,
		"note/a_test.go": "package note_test\ntype Get int", "note/tool.go": "//go:build ignore\n\npackage main\ntype Get int",
		"testdata/a.go": fileHeader + goGenerateDirective,
	})
	note := filepath.Join(dir, "note")
	found, err := FindContractDirs(dir)
	require.NoError(t, err)
	require.Equal(t, []string{note}, found)

	require.ErrorContains(t, Check(note), "run go generate")
	require.NoFileExists(t, filepath.Join(note, methodsFileName))
	require.NoError(t, Write(note))
	require.NoError(t, Check(note))
	require.Contains(t, readText(t, note, "notefx", callsFileName), "package notefx\n")
	require.Contains(t, readText(t, note, "notefx", callsFileName), `"example.com/shop/note"`)

	require.NoError(t, generatedFile{filepath.Join(note, "a.go"), []byte(fileHeader + serviceInterface("//holon:callers=node\n"+getMethod))}.write())
	require.ErrorContains(t, Check(note), methodsFileName+" does not match")

	// calls.gen.go moves to internal/api once that folder exists, even if the code there does not parse.
	require.NoError(t, generatedFile{filepath.Join(note, "internal", "api", "web.go"), []byte("package edge\nfunc routes( {")}.write())
	require.NoError(t, Write(note))
	require.Contains(t, readText(t, note, "internal", "api", callsFileName), "package edge\n")
	require.NoFileExists(t, filepath.Join(note, "notefx", callsFileName))
}

func TestWireNames(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"Get": "get", "RotateKeys": "rotate_keys", "CreateAPIKey": "create_api_key", "ListAPIKeys": "list_api_keys", "ByID": "by_id",
		"ListIDs": "list_ids", "URLsOf": "urls_of", "APIUsers": "api_users", "GetV2": "get_v2", "SHA256Sum": "sha256_sum", "Get_all": "get_all",
	} {
		require.Equal(t, want, toSnakeCase(name))
	}
}

// FuzzOptions checks that an option comment is either rejected, or produces valid Go code that reflects the options.
func FuzzOptions(f *testing.F) {
	for _, seed := range []string{"idempotent nomiddleware", "callers=a,node name=x_1 var=X // why", "callers=none", "callers=", "name=a name=b", `var=X"`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		m := &contractMethod{ident: ast.NewIdent("Get"), interfaceName: "Service", request: qualifiedName("", "int"), reply: qualifiedName("", "int")}
		if m.parseComment(text) != nil {
			return
		}
		again := m.methodOptions
		require.ErrorContains(t, again.parseComment(text), "twice")
		m.setDefaults()
		code, err := (&contractModel{module: "note", methods: []*contractMethod{m}}).renderMethodsFile(&parsedPackage{name: "note"})
		require.NoError(t, err)
		require.Contains(t, string(code), "var "+m.variableName+` = contract.Method[int, int]{Name: "note.`+m.wireName+`"`)
		require.Equal(t, m.idempotent, strings.Contains(string(code), "Idempotent: true"))
	})
}

// TestFilesAreChosenAsByGo does not run in parallel, because it sets the build tags of the package.
func TestFilesAreChosenAsByGo(t *testing.T) {
	defer func(tags []string) { buildContext.BuildTags = tags }(buildContext.BuildTags)
	buildContext.BuildTags = []string{"good"}
	dir := newGoModuleDir(t, map[string]string{
		"contract.go": contractSource + goGenerateDirective + "\n",
		"good.go":     "//go:build good\n\n" + fileHeader + serviceInterface(getMethod),
		"bad.go":      "//go:build !good\n\n" + fileHeader + serviceInterface("Broken()\n"),
	})
	require.NoError(t, os.Symlink("ada@laptop.123", filepath.Join(dir, ".#contract.go"))) // the lock of Emacs, which leads nowhere
	dirs, err := FindContractDirs(dir)
	require.NoError(t, err)
	require.Equal(t, []string{dir}, dirs)
	require.NoError(t, Write(dir))
	require.Contains(t, readText(t, dir, methodsFileName), `"note.get"`)
}
