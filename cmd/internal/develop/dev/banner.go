package dev

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"text/tabwriter"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal"
)

// splitBanner joins the banners of the nodes of one start with --split. It is safe for concurrent use.
type splitBanner struct {
	// nodes has the names of all nodes. The last one has the configured ports.
	nodes []string
	print func(text string)

	mu     sync.Mutex
	byNode map[string]admin.NodeBanner
}

func newSplitBanner(nodes []string, printText func(string)) *splitBanner {
	return &splitBanner{nodes: nodes, print: printText, byNode: make(map[string]admin.NodeBanner)}
}

// take reports whether a line of a node's output is its banner. After the banner of the last missing node, it prints the joined one.
func (b *splitBanner) take(node, line string) bool {
	var part admin.NodeBanner
	encoded, isBanner := strings.CutPrefix(line, admin.NodeBannerPrefix)
	if !isBanner || json.Unmarshal([]byte(encoded), &part) != nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.byNode[node] = part
	if len(b.byNode) == len(b.nodes) {
		b.print(b.format())
	}
	return true
}

func (b *splitBanner) format() string {
	var text strings.Builder
	last := b.byNode[b.nodes[len(b.nodes)-1]]
	t := tabwriter.NewWriter(&terminal.SafeWriter{To: &text}, 0, 0, 3, ' ', 0)
	fmt.Fprintf(t, "\n  %s  ready on %s\n\n", last.Title, terminal.Plural(len(b.nodes), "node", "nodes"))
	for _, row := range last.Rows {
		fmt.Fprintf(t, "  %s\t%s\n", row[0], row[1])
	}
	fmt.Fprint(t, "\n  NODE\tMODULES\tDATA\tADMIN\n")
	for _, name := range b.nodes {
		n := b.byNode[name]
		modules := cmp.Or(strings.Join(n.Modules, " "), terminal.Dash)
		databases := cmp.Or(strings.Join(n.Databases, ", "), terminal.Dash)
		fmt.Fprintf(t, "  %s\t%s\t%s\t%s\n", name, modules, databases, n.AdminURL)
	}
	fmt.Fprint(t, "\n  Ctrl-C stops.\n")
	_ = t.Flush() // a strings.Builder cannot fail
	return text.String()
}
