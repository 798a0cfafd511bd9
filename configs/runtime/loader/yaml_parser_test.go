package loader_test

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"holon/configs/runtime/loader"
)

// TestFileOfPowerShell reads UTF-16 with a byte-order mark, as PowerShell writes it.
func TestFileOfPowerShell(t *testing.T) {
	t.Parallel()
	for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
		var file []byte
		for _, unit := range utf16.Encode([]rune("\ufeffname: n7\r\ndata:\r\n  dir: /srv/Bücher-𝄞\r\n")) {
			file = order.AppendUint16(file, unit)
		}
		s := testSources(t)
		writeFile(t, s.Dir, "node.yaml", string(file))
		s.File = "node.yaml"
		l, err := loader.Load(s, modules())
		require.NoError(t, err)
		require.Equal(t, "n7", l.Config.Name)
		require.Equal(t, "/srv/Bücher-𝄞", l.Config.Data.Dir)
	}
}

// TestLargeFile reads thousands of list items, as in a gateway with a route for every service.
func TestLargeFile(t *testing.T) {
	t.Parallel()
	type route struct {
		Name string `yaml:"name" help:"its name"`
		Path string `yaml:"path" help:"its path"`
	}
	var shop struct {
		Routes []route `yaml:"routes" help:"where things are"`
	}
	var file strings.Builder
	file.WriteString("shop:\n  routes:\n")
	const n = 10_000
	for i := range n {
		fmt.Fprintf(&file, "    - name: r%d\n      path: {a: 1}\n", i)
	}
	s := testSources(t)
	writeFile(t, s.Dir, "node.yaml", strings.ReplaceAll(file.String(), "{a: 1}", "/x"))
	s.File = "node.yaml"
	_, err := loader.Load(s, modules(), loader.Section{Key: "shop", Into: &shop})
	require.NoError(t, err)
	require.Len(t, shop.Routes, n)
	require.Equal(t, route{"r9999", "/x"}, shop.Routes[n-1])
}

func TestAliasesMeanWhatIsWrittenOut(t *testing.T) {
	_, want, err := loadFleet(t, "fleet: {harbour: Kiel, ships: [{name: Kiel, wait: 5m, ports: [a, 'b:1'], hull: {length: 30}}, {name: B, wait: 5m, ports: [a, 'b:1']}]}")
	require.NoError(t, err)
	for name, text := range map[string]string{
		"values and lists": `
fleet:
  harbour: &h Kiel
  ships:
  - name: *h
    wait: &w 5m # a comment
    ports: &p
    - &a a
    - b:1
    hull: {length: 30}
  - {name: B, wait: *w, ports: *p}`,
		"an item as the pattern": `
fleet:
  harbour: Kiel
  ships:
    - &first
      name: Kiel
      wait: 5m
      ports: [a, b:1]
      hull:
        length: 30
    - name: B
      <<: *first
      hull: {}`,
		"shared keys, the earlier group first": `
x-empty: &empty
x-ports: &ports
  ports: [a, b:1]
x-quick: &quick {<<: *ports, wait: 5m}
x-more:
  slow: &slow {wait: 9h, name: Kiel}
  hull: &hull {length: 30}
fleet:
  ships:
    - <<: [*quick, *slow]
      hull: *hull
    - {<<: *quick, name: B}
  harbour: Kiel`,
		"an anchor that is given again": `
x-a: &n Kiel
x-ship: &s {name: *n, wait: 5m, ports: [a, b:1], hull: {length: 30}}
x-b: &n B
x-all: &all
- *s
- <<: *s
  name: *n
  hull: &nothing
fleet: {harbour: Kiel, ships: *all}`,
	} {
		_, got, err := loadFleet(t, text)
		require.NoError(t, err, name)
		require.Equal(t, want, got, name)
	}
}

func TestAliasesThatAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		"x-a: &a\n  level: info\n  level: debug\nlog: {<<: *a}":                                   `"level" in log is given twice`,
		"x-a: &a {level: info}\nx-b: &b {level: debug}\nlog:\n  <<: *a\n  <<: *b":                 "<< is given twice",
		"x-a: &a " + strings.Repeat("a", 100_000) + "\nx-b: [" + strings.Repeat("*a,", 600) + "]": "repeat more than",
	} {
		_, _, err := loadFleet(t, text)
		require.ErrorContains(t, err, want)
	}
}

// BenchmarkLongLists shows whether the time to load a file is in proportion to its length.
func BenchmarkLongLists(b *testing.B) {
	for form, item := range map[string]string{
		"block": "  - name: s%d\n    ports: [a]\n    boats:\n      - seats: 1\n", "flow": "  - {name: s%d, boats: [{seats: 1}]}\n", "merge": "  - <<: *s\n    name: s%d\n",
	} {
		for _, n := range []int{500, 5000, 20_000} {
			b.Run(fmt.Sprint(form, n), func(b *testing.B) {
				var text strings.Builder
				for i := range n {
					fmt.Fprintf(&text, item, i)
				}
				s := testSources(b)
				writeFile(b, s.Dir, "holon.yaml", "x-ship: &s {wait: 5m}\nfleet:\n  ships:\n"+text.String())
				for b.Loop() {
					_, err := loader.Load(s, modules(), loader.Section{Key: "fleet", Into: &fleet{}})
					require.NoError(b, err)
				}
			})
		}
	}
}
