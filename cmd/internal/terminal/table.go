package terminal

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
)

// Table writes aligned columns without blanks at the ends of lines.
type Table struct {
	text strings.Builder
	tabs *tabwriter.Writer
}

// NewTable returns a table with a line of headings, or without one.
func NewTable(head ...string) *Table {
	t := &Table{}
	t.tabs = tabwriter.NewWriter(&t.text, 0, 0, 2, ' ', 0)
	if len(head) > 0 {
		t.Row(head...)
	}
	return t
}

// Row adds a line. What others have written must not steer the terminal.
func (t *Table) Row(cells ...string) {
	for i, c := range cells {
		cells[i] = Printable(c)
	}
	fmt.Fprintln(t.tabs, strings.Join(cells, "\t"))
}

// Print writes the table.
func (t *Table) Print(w io.Writer) error {
	for _, line := range t.Lines() {
		if _, err := fmt.Fprintln(w, line); err != nil {
			return err
		}
	}
	return nil
}

// Lines returns those of the table.
func (t *Table) Lines() (lines []string) {
	_ = t.tabs.Flush() // it writes to memory
	for line := range strings.Lines(t.text.String()) {
		lines = append(lines, strings.TrimRight(line, " \n"))
	}
	return lines
}
