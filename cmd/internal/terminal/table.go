package terminal

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
)

// Table formats rows in aligned columns, without trailing spaces.
type Table struct {
	text strings.Builder
	tabs *tabwriter.Writer
}

// NewTable returns a table with the given column headings. Without any, the table has no heading row.
func NewTable(head ...string) *Table {
	t := &Table{}
	t.tabs = tabwriter.NewWriter(&t.text, 0, 0, 2, ' ', 0)
	if len(head) > 0 {
		t.Row(head...)
	}
	return t
}

// Row adds a row. It passes each cell through Printable, because cells may hold untrusted text.
func (t *Table) Row(cells ...string) {
	for i, c := range cells {
		cells[i] = Printable(c)
	}
	fmt.Fprintln(t.tabs, strings.Join(cells, "\t"))
}

// Print writes the table to w.
func (t *Table) Print(w io.Writer) error {
	for _, line := range t.Lines() {
		if _, err := fmt.Fprintln(w, line); err != nil {
			return err
		}
	}
	return nil
}

// Lines returns the formatted lines of the table.
func (t *Table) Lines() (lines []string) {
	_ = t.tabs.Flush() // writing to memory cannot fail
	for line := range strings.Lines(t.text.String()) {
		lines = append(lines, strings.TrimRight(line, " \n"))
	}
	return lines
}
