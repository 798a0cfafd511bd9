package compat_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestAPIBites plants faults: a test that cannot fail holds nothing.
func TestAPIBites(t *testing.T) {
	imports, err := holon()
	require.NoError(t, err)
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
		"a method less of a type":       {") Put(", ") put(", "(*Box[T]).Put: removed"},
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
			old, faults := check(t, "holon/shop", []byte(before), imports)
			require.Empty(t, faults)
			kept, err := api{}.addExported(old).source()
			require.NoError(t, err)
			require.Contains(t, before, c.old)
			now, faults := check(t, "holon/shop", []byte(strings.ReplaceAll(before, c.old, c.now)), imports)
			require.Empty(t, faults)
			said := broken(t, "holon/shop", kept, now, imports)
			if c.says == "" {
				require.Empty(t, said)
				return
			}
			require.Contains(t, strings.Join(said, "\n"), c.says)
		})
	}
	t.Run("a type of another package that is gone", func(t *testing.T) {
		text := "package shop\n\nimport \"holon/modules\"\n\nvar M modules.Gone\n"
		now, _ := check(t, "holon/shop", []byte("package shop\n\nvar M int\n"), imports)
		require.Contains(t, broken(t, "holon/shop", []byte(text), now, imports)[0], "undefined: modules.Gone")
	})
}
