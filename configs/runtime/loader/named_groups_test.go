package loader_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs"
	"holon/configs/runtime/loader"
)

// supplier has the common settings of a made-up named section, and van and rail are its kinds.
type supplier struct {
	Goods []string `yaml:"goods" help:"what is delivered"`
	Days  int      `yaml:"days" help:"days between deliveries"`
}

func (s *supplier) Validate() error {
	var errs []error
	if len(s.Goods) == 0 {
		errs = append(errs, configs.Invalid("goods", "must name something"))
	}
	if at := slices.Index(s.Goods, "gold"); at >= 0 {
		errs = append(errs, configs.Invalid(configs.Item("goods", at), "is too dear"))
	}
	return errors.Join(errs...)
}

type van struct {
	Driver struct {
		Name string `yaml:"name" help:"who drives"`
	} `yaml:"driver"`
	Route        string `yaml:"route" secret:"optional" help:"where it drives"`
	Password     string `yaml:"password" secret:"optional" help:"opens the gate"`
	PasswordFile string `yaml:"password_file" help:"file with the password"`
}

func (v *van) Validate() error {
	if v.Driver.Name == "" {
		return configs.Invalid("driver.name", "must be set")
	}
	return nil
}

type rail struct {
	Station string `yaml:"station" help:"where it stops"`
}

const suppliers = `suppliers:
  dairy:
    goods: [milk, butter]
    van:
      driver: {name: Ada}
`

func suppliersSection(add func(string, any, loader.Section)) loader.Section {
	return loader.Section{Key: "suppliers", Into: &loader.Named{
		Help: "who delivers goods", Common: func() any { return &supplier{Days: 7} }, Add: add,
		Kinds: map[string]func() any{"van": func() any { return new(van) }, "rail": func() any { return &rail{Station: "central"} }},
	}}
}

// loadSuppliers loads the section, and also returns the groups passed to Add, as text by name.
func loadSuppliers(s loader.Sources, others ...loader.Section) (*loader.Loaded, map[string]string, error) {
	added := map[string]string{}
	l, err := loader.Load(s, modules(), append(others, suppliersSection(func(name string, common any, kind loader.Section) {
		added[name] = fmt.Sprint(common, " ", kind.Key, " ", kind.Into)
	}))...)
	return l, added, err
}

func withFile(t *testing.T, file string, env ...string) loader.Sources {
	t.Helper()
	s := testSources(t)
	writeFile(t, s.Dir, "holon.yaml", file)
	s.Env = append(s.Env, env...)
	return s
}

func TestNamedGroupsComeFromTheFileAndFromVariables(t *testing.T) {
	t.Parallel()
	s := withFile(t, suppliers+"  farm2: {goods: eggs, rail: }\n",
		"HOLON_SUPPLIERS_DAIRY_DAYS=1", "HOLON_SUPPLIERS_DAIRY_VAN_PASSWORD=hunter2",
		"HOLON_SUPPLIERS_MILL_GOODS=flour,bran", "HOLON_SUPPLIERS_MILL_VAN_DRIVER_NAME=Bo", "HOLON_SUPPLIERS_MILL_VAN_ROUTE_FILE=route",
		"HOLON_SUPPLIERS_MILL_VAN_PASSWORD_FILE=/not/read",
		// Empty variables make no group and choose no kind, and neither do the links to services holon-suppliers and holon-suppliers-eu.
		"HOLON_SUPPLIERS_GHOST_VAN_PASSWORD=", "HOLON_SUPPLIERS_DAIRY_RAIL_STATION=",
		"HOLON_SUPPLIERS_SERVICE_HOST=10.0.0.1", "HOLON_SUPPLIERS_PORT=tcp://10.0.0.1:80", "HOLON_SUPPLIERS_EU_PORT_80_TCP_ADDR=10.0.0.2")
	writeFile(t, s.Dir, "route", "uphill\n")
	l, added, err := loadSuppliers(s)
	require.NoError(t, err)
	require.Empty(t, l.Warnings)
	require.Equal(t, map[string]string{
		"dairy": "&{[milk butter] 1} van &{{Ada}  hunter2 }",
		"farm2": "&{[eggs] 7} rail &{central}",
		"mill":  "&{[flour bran] 7} van &{{Bo} uphill  /not/read}",
	}, added)

	var listed strings.Builder
	for _, e := range l.Entries() {
		if strings.HasPrefix(e.Key, "suppliers") {
			fmt.Fprintln(&listed, e.Key, "|", e.Value, "|", e.Source, "|", e.Env)
		}
	}
	golden(t, "named-entries.txt", listed.String())
}

func TestNamedGroupsComeFromTheProgram(t *testing.T) {
	t.Parallel()
	s := withFile(t, "")
	s.Program = map[string]string{"suppliers.farm.goods": "eggs", "suppliers.farm.rail.station": "north"}
	_, added, err := loadSuppliers(s)
	require.NoError(t, err)
	require.Equal(t, map[string]string{"farm": "&{[eggs] 7} rail &{north}"}, added)
}

func TestRefusalsOfNamedGroups(t *testing.T) {
	t.Parallel()
	var many strings.Builder
	for i := range 101 {
		fmt.Fprintf(&many, "  s%d:\n", i)
	}
	var all strings.Builder
	for _, row := range []struct{ name, file, env string }{
		{name: "bad names", file: "suppliers:\n  Dairy-Farm: {}\n  1st: {}\n  a.van: {}\n"},
		{name: "name given twice", file: suppliers + "  dairy: {}\n"},
		{name: "too many", file: "suppliers:\n" + many.String()},
		{name: "a list", file: "suppliers:\n  - name: dairy\n"},
		{name: "mistyped keys", file: "suppliers:\n  dairy:\n    good: milk\n    vann: {}\n    rail: {staton: x}\n"},
		{name: "no kind", file: "suppliers:\n  dairy:\n    goods: milk\n"},
		{name: "two kinds", file: suppliers, env: "HOLON_SUPPLIERS_DAIRY_RAIL_STATION=x"},
		{name: "missing settings", file: "suppliers:\n  dairy:\n    van:\n"},
		{name: "missing in variables", env: "HOLON_SUPPLIERS_MILL_VAN_ROUTE=x"},
		{name: "bad item", file: "suppliers:\n  dairy:\n    rail:\n    goods:\n      - milk\n      - gold\n"},
		{name: "mistyped variable", env: "HOLON_SUPPLIERS_MILL_RAIL_STATON=x"},
		{name: "mistyped name in a variable", file: suppliers, env: "HOLON_SUPPLIERS_DIARY_VAN_PASSWORD=hunter2"},
		{name: "two words in a variable", env: "HOLON_SUPPLIERS_OLD_MILL_GOODS=x"},
		{name: "absent kind", file: "suppliers:\n  dairy:\n    ship: {flag: hunter2}\n"},
		{name: "absent kind in a variable", env: "HOLON_SUPPLIERS_MILL_SHIP_FLAG=x"},
		{name: "absent section", file: "buyers: {ada: {pin: hunter2}}\n"},
		{name: "secret", file: "suppliers:\n  dairy: {days: x, van: {route: hunter2}}\n"},
		{name: "secret in a mistyped section", file: "supliers: {dairy: {van: {route: hunter2}}}\n"},
		{name: "secret in what is not YAML", file: "buyers:\n  ada:\n    password: \"hunter2\n"},
		{name: "secret URL in place of a group", file: "suppliers:\n  dairy:\n    van: https://example.com/hunter2\n"},
		{name: "secret in an unknown group", file: "suppliers:\n  dairy:\n    headers: {X-Api-Key: hunter2}\n"},
		{name: "the same name elsewhere is not secret", file: suppliers + "http:\n  route: north\n"},
	} {
		s := withFile(t, row.file, row.env)
		s.Absent = map[string]string{"suppliers[].ship": "build a harbour", "buyers": "open the shop"}
		_, _, err := loadSuppliers(s)
		require.Error(t, err, row.name)
		require.NotContains(t, err.Error(), "hunter2", row.name)
		fmt.Fprintf(&all, "== %s\n%v\n", row.name, err)
	}
	golden(t, filepath.Join("refusals", "named-groups.txt"), all.String())
}

// A variable of an absent section causes only a warning, as in releases that did not have the section.
func TestVariableOfAnAbsentSectionIsWarnedOf(t *testing.T) {
	t.Parallel()
	l, _, err := loadSuppliers(loader.Sources{File: "none", Env: []string{"HOLON_BUYERS_ADA_PIN=1"}, Absent: map[string]string{"buyers": "open the shop"}})
	require.NoError(t, err)
	require.Equal(t, []string{"the variable HOLON_BUYERS_ADA_PIN is not a setting of this program and is ignored: open the shop"}, l.Warnings)
}

func TestNamedGroupsOfALaterRelease(t *testing.T) {
	t.Parallel()
	bare, _, err := loadSuppliers(loader.Sources{File: "none"})
	require.NoError(t, err)
	require.Subset(t, bare.Known(), []string{"suppliers", "suppliers[]", "suppliers[].van", "suppliers[].van.driver.name", "suppliers[].van.route_file"})

	s := withFile(t, suppliers+"      colour: red\n  docks: {goods: fish, ship: {flag: blue}}\n", "HOLON_SUPPLIERS_DAIRY_VAN_COLOUR=red")
	_, _, err = loadSuppliers(s)
	require.Len(t, configErrors(t, err), 3)
	s.Later = map[string]string{"suppliers[].van.colour": "0.9.0", "suppliers[].ship": "0.9.0"}
	l, added, err := loadSuppliers(s)
	require.NoError(t, err)
	require.Len(t, l.Warnings, 3)
	require.Contains(t, added, "dairy")
	require.NotContains(t, added, "docks")
	require.Equal(t, bare.Known(), l.Known(), "the user's names are not settings of the release")

	// A release without named sections ignores the whole section.
	s.Later = map[string]string{}
	for _, key := range bare.Known() {
		s.Later[key] = "0.9.0"
	}
	l, err = loader.Load(s, modules())
	require.NoError(t, err)
	require.Len(t, l.Warnings, 2)
}

func TestReferenceOfNamedGroups(t *testing.T) {
	t.Parallel()
	text, err := loader.Reference(suppliersSection(nil))
	require.NoError(t, err)
	at := strings.Index(text, "# who delivers")
	require.NotEqual(t, -1, at)
	golden(t, "named-reference.yaml", text[at:])
	_, err = loader.Load(withFile(t, text), modules())
	require.NoError(t, err, "a program without the section reads the file too")
}

func TestBadKindsAreRefused(t *testing.T) {
	t.Parallel()
	type clash struct {
		Max string `yaml:"van_route" help:"h"`
	}
	for says, named := range map[string]*loader.Named{
		`a kind cannot be named "goods"`:         {Common: func() any { return new(supplier) }, Kinds: map[string]func() any{"goods": nil}},
		"want a pointer to a struct":             {Common: func() any { return new(supplier) }, Kinds: map[string]func() any{"van": func() any { return van{} }}},
		"would both be HOLON_OUT_NAME_VAN_ROUTE": {Common: func() any { return new(clash) }, Kinds: map[string]func() any{"van": func() any { return new(van) }}},
	} {
		l, err := loader.Load(loader.Sources{File: "none"}, nil, loader.Section{Key: "out", Into: named})
		require.Nil(t, l)
		require.ErrorContains(t, err, says)
	}
}

// The YAML parser misreads items such as host:port between braces, which is common for lists of brokers.
func TestColonsInTheItemsOfAList(t *testing.T) {
	t.Parallel()
	items := []string{"kafka-1:9093", "127.0.0.1:9092", "b:09", "http://ü.example.com:80/a:b", "urn:bank:refund=bank.refunded", "1:2"}
	shop := newShop()
	_, err := loader.Load(withFile(t, "shop: {goods: ["+strings.Join(items, ", ")+"], title: a:1}"), modules(), loader.Section{Key: "shop", Into: shop})
	require.NoError(t, err)
	require.Equal(t, items, shop.Goods)
	require.Equal(t, "a:1", shop.Title)
	for _, item := range []string{"a: 1", "{a:1}", `"a":1`, "a:[1]"} {
		_, err := loader.Load(withFile(t, "shop: {goods: ["+item+"]}"), modules(), loader.Section{Key: "shop", Into: newShop()})
		require.ErrorContains(t, err, "must be a list of single values", item)
	}
}
