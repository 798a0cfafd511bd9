package loader_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"holon/configs/runtime/loader"
)

var variableName = regexp.MustCompile(`^\w+$`)

// requireCopyHasSameValues loads the result of FileWithout in place of the original file.
func requireCopyHasSameValues(t *testing.T, original *loader.Loaded, s loader.Sources) {
	t.Helper()
	text, err := original.FileWithout()
	if err != nil {
		return
	}
	s.File = writeFile(t, s.Dir, "copy.yaml", string(text))
	copied, _, _ := loadSuppliers(s, loader.Section{Key: "shop", Into: newShop()})
	values := func(l *loader.Loaded) map[string]string {
		byKey := make(map[string]string)
		for _, e := range l.Entries() {
			byKey[e.Key] = e.Value
		}
		return byKey
	}
	require.Equal(t, values(original), values(copied), "%s", text)
}

// FuzzLoad loads arbitrary files and variables. Load must return, and its errors must be safe to print.
func FuzzLoad(f *testing.F) {
	for _, seed := range []string{
		"", "modules: user, order\n", "http:\n  addr: :8080\nshop: {goods: [a, b], token: x}\n",
		"shop:\n  title: |\n    x\n",
		"a: &a [*a]\n<<: *a\n", "? x\n: y\n", "%YAML 1.2\n---\n...\n---\n", "{[}", "\"\\x", "'", "!!map {", "- - - ? - :",
		"http: \xff", "shop:\n  door: {width: 1_0}\n", "name: >-\n\n  x\n y", "\uFEFF\r\nname:\t'", "shop: ! ", "&", "*", "0::",
		"x-a: &a {width: &w 700}\nx-b: &b\nshop: {door: {<<: [*a, {}]}, shelves: *w, title: *b}\n",
		`{name: 007, shop: {goods: [a:1, "b,c"], title: "<é> \\ \" \t\u007f\u0085 😀", door: }}`,
		"shop: {goods: [a:1, b: 2, c:, :d]}",
	} {
		f.Add([]byte(seed), "")
	}
	f.Add([]byte(suppliers), "HOLON_SUPPLIERS_DAIRY_VAN_PASSWORD=x\nHOLON_SUPPLIERS_MILL_GOODS=flour\nHOLON_SUPPLIERS_MILL_RAIL_STATION=north")
	f.Add([]byte("suppliers: {a: {van: , rail: {}}, b-c: 1, a.van: {}, d: {ship: {}, goods: [x, y]}, *e: f}"), "HOLON_SUPPLIERS_=\nHOLON_SUPPLIERS_A_B_GOODS=x")
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, file []byte, variables string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "f.yaml"), file, 0o600))
		s := loader.Sources{Dir: dir, File: "f.yaml", Absent: map[string]string{"suppliers[].ship": "build a harbour"}}
		for _, kv := range strings.Split(variables, "\n") {
			// A shell allows no other names, and a variable for a file would let the fuzzer read any file.
			if name, _, _ := strings.Cut(kv, "="); variableName.MatchString(name) && !strings.HasSuffix(name, "_FILE") {
				s.Env = append(s.Env, kv)
			}
		}
		l, added, err := loadSuppliers(s, loader.Section{Key: "shop", Into: newShop()})
		for name := range added {
			require.Regexp(t, `^[a-z][a-z0-9]*$`, name)
			require.NotEqual(t, "default", findEntry(t, l, "suppliers."+name+".goods").Source)
		}
		require.NotNil(t, l)
		require.NotEmpty(t, l.Entries())
		requireCopyHasSameValues(t, l, s)
		for _, e := range configErrors(t, err) {
			require.NotEmpty(t, e.Message)
			require.NotEmpty(t, e.Next)
			text := e.Error()
			require.True(t, utf8.ValidString(text), "%q", text)
			unfit := func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }
			require.False(t, strings.ContainsFunc(text, unfit), "%q", text)
		}
	})
}
