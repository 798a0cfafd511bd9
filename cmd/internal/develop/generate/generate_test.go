package generate

import (
	"go/ast"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// folder writes files into a new folder that is a Go module.
func folder(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, file{filepath.Join(dir, "go.mod"), []byte("module example.com/shop\n")}.write())
	for name, text := range files {
		require.NoError(t, file{filepath.Join(dir, name), []byte(text)}.write())
	}
	return dir
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return string(text)
}

const (
	declared = "package note\nvar Contract = contract.Contract{Module: \"note\", Methods: methods}\ntype R struct{}\n"
	// begin is the first line of a file, so that the lines of a test's text count from 2.
	begin = "package note; import \"context\"\n"
	get   = "Get(context.Context, R) (R, error)\n"
)

func service(methods string) string { return "type Service interface {\n" + methods + "}\n" }

func TestErrorsNamePlaceAndRemedy(t *testing.T) {
	t.Parallel()
	const form = `a.go:3: Service.Get must .* Get\(ctx context.Context, r GetRequest\) \(GetReply, error\). .* call Service, write //holon:skip`
	for text, says := range map[string]string{
		service("Get(R) (R, error)\n"):                                        form,
		service("Get(context.Context, R) error\n"):                            form,
		service("Get(context.Context, R)\n"):                                  form,
		service("Get(ctx context.Context, a, b R) (R, error)\n"):              form,
		service("Get(R, R) (R, error)\n"):                                     form,
		service("Get(context.Context, R) (R, bool)\n"):                        form,
		service("get(context.Context, R) (R, error)\n"):                       `a.go:3: Service.get must be exported`,
		service("Get(context.Context, ...R) (R, error)\n"):                    `a.go:3: this type cannot be a request or a reply: declare a struct`,
		service("Get(context.Context, R) (chan R, error)\n"):                  `a.go:3: this type cannot be`,
		service("Get(context.Context, []Q) (R, error)\n"):                     `a.go:3: package note has no type Q: declare it`,
		service("Get(context.Context, x.R) (R, error)\n"):                     `a.go:3: this file has no import named x: add it`,
		service("Get(context.Context, q) (R, error)\n") + "type q int":        `a.go:3: callers cannot use the type q: export it`,
		service("context.Context\n"):                                          `a.go:3: Service embeds something other .* write out its methods`,
		"type Service[T any] interface{}":                                     `a.go:2: interface Service has type parameters: remove them`,
		"type service interface{}":                                            `a.go:1: package note has no exported interface`,
		service("//holon:idempotnt\n" + get):                                  `a.go:3: unknown option "idempotnt" of a method: use idempotent, callers=`,
		service("//holon:idempotent=false\n" + get):                           `a.go:3: unknown option "idempotent=false"`,
		service("//holon:\n" + get):                                           `a.go:3: //holon: has no option`,
		service("//holon:callers=a, b\n" + get):                               `a.go:3: bad caller "": .* no spaces`,
		service("//holon:callers=a,none\n" + get):                             `a.go:3: bad caller "none"`,
		service("//holon:callers=a\n//holon:callers=b\n" + get):               `a.go:4: option "callers=b" is given twice`,
		service("//holon:name=note.get\n" + get):                              `a.go:3: bad option .* without the module`,
		service("//holon:var=get\n" + get):                                    `a.go:3: bad option .* exported Go name`,
		service("// holon:callers=node\n" + get):                              `a.go:3: options begin with //holon:, without a space`,
		service("//holon:callers=node\n\n" + get):                             `a.go:3: this comment belongs to no method`,
		"//holon:callers=node\n" + service(get):                               `a.go:2: an interface takes only //holon:skip`,
		service(get) + "type Get int":                                         `a.go:3: the variable for Service.Get .*a.go:5: .* write //holon:var=GetMethod`,
		service(get) + "var methods int":                                      `a.go:5: methods is the name of the generated list`,
		service(get + "//holon:name=get\nBe" + get):                           `a.go:5: BeGet and Get at .*a.go:3 are both note.get on the wire`,
		service(get + "//holon:var=Get\nBe" + get):                            `a.go:5: BeGet and Get at .*a.go:3 both have the variable Get`,
		service("Größe(context.Context, R) (R, error)\n"):                     `a.go:3: Größe has no name in snake_case: write //holon:name=`,
		service(get) + "type B interface {\n//holon:idempotent\n" + get + "}": `a.go:7: B.Get differs in types or options from Service.Get at .*a.go:3`,
		service("//holon:a\n" + get + "//holon:b\nBe" + get):                  `(?s)a.go:3: unknown option.*a.go:5: unknown option`,
		"type Service interface {":                                            `a.go:2:\d+: expected`,
	} {
		dir := folder(t, map[string]string{"a.go": begin + text, "contract.go": declared})
		err := Write(dir)
		require.Error(t, err, text)
		require.Regexp(t, says, err.Error(), text)
		require.NoFileExists(t, filepath.Join(dir, MethodsFile))
	}
}

func TestErrorsAroundTheInterfaces(t *testing.T) {
	t.Parallel()
	for says, row := range map[string]struct{ file, text string }{
		`must declare: var Contract = contract.Contract{Module: "note"`: {"contract.go", "package note\ntype R int"},
		"contract.go:2: Contract does not use the generated list":       {"contract.go", strings.Replace(declared, "methods", "nil", 1)},
		"contract.go:2: Contract has no valid name of a module":         {"contract.go", strings.Replace(declared, `"note"`, "name()", 1)},
		"calls.go:2: NewClient is generated into this package":          {"internal/api/calls.go", "package api\nfunc NewClient() {}"},
		"methods.gen.go is not generated, and would be overwritten":     {MethodsFile, "package note"},
	} {
		files := map[string]string{"a.go": begin + service(get), "contract.go": declared}
		files[row.file] = row.text
		require.ErrorContains(t, Write(folder(t, files)), says)
	}
	require.ErrorContains(t, Write(folder(t, nil)), "has no Go files")
}

func TestCheckAndWrite(t *testing.T) {
	t.Parallel()
	dir := folder(t, map[string]string{
		"note/a.go": begin + directive + "\n" + service(get), "note/contract.go": declared,
		"note/a_test.go": "package note_test\ntype Get int", "note/tool.go": "//go:build ignore\n\npackage main\ntype Get int",
		"testdata/a.go": begin + directive,
	})
	note := filepath.Join(dir, "note")
	found, err := Find(dir)
	require.NoError(t, err)
	require.Equal(t, []string{note}, found)

	require.ErrorContains(t, Check(note), "run go generate")
	require.NoFileExists(t, filepath.Join(note, MethodsFile))
	require.NoError(t, Write(note))
	require.NoError(t, Check(note))
	require.Contains(t, read(t, note, "notefx", CallsFile), "package notefx\n")
	require.Contains(t, read(t, note, "notefx", CallsFile), `"example.com/shop/note"`)

	require.NoError(t, file{filepath.Join(note, "a.go"), []byte(begin + service("//holon:callers=node\n"+get))}.write())
	require.ErrorContains(t, Check(note), MethodsFile+" does not match")

	// The calls move to internal/api when there is one, even if its code is half written.
	require.NoError(t, file{filepath.Join(note, "internal", "api", "web.go"), []byte("package edge\nfunc routes( {")}.write())
	require.NoError(t, Write(note))
	require.Contains(t, read(t, note, "internal", "api", CallsFile), "package edge\n")
	require.NoFileExists(t, filepath.Join(note, "notefx", CallsFile))
}

func TestWireNames(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"Get": "get", "RotateKeys": "rotate_keys", "CreateAPIKey": "create_api_key", "ListAPIKeys": "list_api_keys", "ByID": "by_id",
		"ListIDs": "list_ids", "URLsOf": "urls_of", "APIUsers": "api_users", "GetV2": "get_v2", "SHA256Sum": "sha256_sum", "Get_all": "get_all",
	} {
		require.Equal(t, want, wireName(name))
	}
}

// FuzzOptions holds that options are either refused, or give code that parses and says what they say.
func FuzzOptions(f *testing.F) {
	for _, seed := range []string{"idempotent nomiddleware", "callers=a,node name=x_1 var=X // why", "callers=none", "callers=", "name=a name=b", `var=X"`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		m := &method{ident: ast.NewIdent("Get"), of: "Service", request: name("", "int"), reply: name("", "int")}
		if m.parse(text) != nil {
			return
		}
		again := m.options
		require.ErrorContains(t, again.parse(text), "twice")
		m.setDefaults()
		code, err := (&model{module: "note", methods: []*method{m}}).methodsFile(&source{name: "note"})
		require.NoError(t, err)
		require.Contains(t, string(code), "var "+m.variable+` = contract.Method[int, int]{Name: "note.`+m.name+`"`)
		require.Equal(t, m.idempotent, strings.Contains(string(code), "Idempotent: true"))
	})
}
