package compat_test

import (
	"go/types"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestAPICheckFindsBreakingChanges changes a sample package in many ways, and checks that exactly the breaking changes are reported.
func TestAPICheckFindsBreakingChanges(t *testing.T) {
	const before = `package shop

import "context"

type Service interface {
	Buy(ctx context.Context, r Request) (Reply, error)
}

type Request struct {
	SKU      string
	Quantity int
}

type Reply struct{ Price int64 }

type Box[T any] struct{ closed []T }

func (b *Box[T]) Put(t T) {}

func New(name string) *Box[string] { return nil }

func Map[A, B any](a []A, f func(A) B) []B { return nil }

var Default Request

const Most = 100

const Name Kind = "shop"

type Kind string
`
	for what, c := range map[string]struct{ old, now, says string }{
		"nothing":                       {"", "", ""},
		"a function more":               {"const Most", "func More() {}\n\nconst Most", ""},
		"a field more":                  {"SKU ", "Colour string\nSKU ", ""},
		"a method more of a type":       {"func New", "func (b *Box[T]) Take() (t T) { return t }\n\nfunc New", ""},
		"a type with more in it":        {"closed []T", "closed []T\nmore int", ""},
		"a parameter's name":            {"name string", "called string", ""},
		"a method more of an interface": {"Buy(", "Sell()\nBuy(", "Service.Sell: added"},
		"a method less of an interface": {"Buy(", "Sell(", "Service.Buy: removed"},
		"a method less of a type":       {") Put(", ") put(", "Box[T]).Put: removed"},
		"a function less":               {"func New", "func Make", "New: removed"},
		"a parameter more":              {"name string", "name string, size int", "New: changed from"},
		"a variadic parameter more":     {"name string", "name string, more ...int", "New: changed from"},
		"another result":                {"*Box[string] { return nil }", "Box[string] { return Box[string]{} }", "New: changed from"},
		"another constraint":            {"A, B any", "A, B comparable", "Map: changed from"},
		"a field less":                  {"Quantity int", "quantity int", "Request.Quantity: removed"},
		"another type of a field":       {"Quantity int", "Quantity int64", "Request.Quantity: changed from int to int64"},
		"a type that had ==":            {"SKU ", "Tags []string\nSKU ", "Request: old is comparable, new is not"},
		"another value":                 {"100", "10", "Most: value changed from 100 to 10"},
		"a type less":                   {"Kind", "Sort", "Kind: removed"},
		"a variable that is a function": {"var Default Request", "func Default() {}", "Default: changed from var to func"},
	} {
		t.Run(what, func(t *testing.T) {
			require.Contains(t, before, c.old)
			requireChange(t, c.says, map[string]string{"shop": before}, map[string]string{"shop": strings.ReplaceAll(before, c.old, c.now)})
		})
	}
}

// TestAPICheckFollowsAliases moves types to other packages and leaves aliases behind. Such a move is breaking only if a field or
// method is lost.
func TestAPICheckFollowsAliases(t *testing.T) {
	const (
		moving = "type Cart struct{ Size int }\nfunc (Cart) Add(Cart) {}\ntype Box[T any] struct{}\nfunc (Box[T]) Put(T) {}\n"
		till   = "package till\nimport \"holon/shop\"\ntype Till struct{ shop.Cart }\nfunc Pay(shop.Box[shop.Cart])\n"
	)
	at := func(path, declarations string) map[string]string {
		return map[string]string{"till": till, path: "package goods\n" + declarations,
			"shop": "package shop\nimport \"holon/" + path + "\"\ntype Cart = goods.Cart\ntype Box[T any] = goods.Box[T]\n"}
	}
	for _, before := range []map[string]string{{"till": till, "shop": "package shop\n" + moving}, at("internal/old/goods", moving)} {
		for _, path := range []string{"goods", "internal/goods"} {
			requireChange(t, "", before, at(path, moving))
			requireChange(t, "Cart.Add: removed", before, at(path, strings.ReplaceAll(moving, "Add", "add")))
			requireChange(t, "Put: removed", before, at(path, strings.ReplaceAll(moving, "Put", "put")))
			requireChange(t, "Cart.Size: removed", before, at(path, strings.ReplaceAll(moving, "Size", "size")))
		}
		requireChange(t, "package holon/till: removed", before, map[string]string{"shop": "package shop\n" + moving})
		copied := at("goods", moving)
		copied["till"] = strings.NewReplacer("holon/shop", "holon/goods", "shop.", "goods.").Replace(till)
		requireChange(t, "", before, copied)
		copied["shop"] = "package shop\n" + moving // a copy is a different type, which Pay does not accept
		requireChange(t, "till.Pay: changed from", before, copied)
	}
}

// requireChange records the packages in before as a release, and requires that comparing them with now reports want. If want is empty,
// it requires that no breaking change is reported.
func requireChange(t *testing.T, want string, before, now map[string]string) {
	t.Helper()
	fallback, err := currentImporter()
	require.NoError(t, err)
	load := func(sources map[string]string) (types.Importer, []string) {
		texts := make(map[string][]byte)
		for path, text := range sources {
			texts["holon/"+path] = []byte(text)
		}
		return sourceImporter(t, texts, fallback), slices.DeleteFunc(slices.Collect(maps.Keys(texts)), isInternal)
	}
	imports, paths := load(before)
	released := renderAPI(t, imports, paths, false)
	imports, paths = load(now)
	if faults := incompatibleChanges(t, released, imports, paths); want == "" {
		require.Empty(t, faults)
	} else {
		require.Contains(t, strings.Join(faults, "\n"), want)
	}
}
