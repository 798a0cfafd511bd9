package terminal

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"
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

// Printable is text on one line without control characters or invisible ones.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if hidden(r) {
			return ' '
		}
		return r
	}, text)
}

// maxCell is how many characters of a reason a list shows.
const maxCell = 60

// Abbreviate cuts a text to what a cell shows.
func Abbreviate(text string) string {
	if utf8.RuneCountInString(text) <= maxCell {
		return text
	}
	return strings.TrimSpace(string([]rune(text)[:maxCell-1])) + "…"
}

// Timestamp is a time as it may be given back to --since.
func Timestamp(at time.Time) string { return at.UTC().Format("2006-01-02T15:04:05.000Z") }

// Dash stands for nothing in a column of figures.
const Dash = "-"

// Ago is how long ago something was, in whole seconds.
func Ago(at, now time.Time) string {
	if at.IsZero() {
		return Dash
	}
	return max(now.Sub(at), 0).Round(time.Second).String()
}

// Plural is a number with its noun.
func Plural(n int, noun, plural string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %s", n, plural)
}
