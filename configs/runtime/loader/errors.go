package loader

import (
	"errors"
	"fmt"
	"strings"

	"holon/configs/runtime/settingtext"
)

// Error describes one mistake in the configuration, and how to correct it.
type Error struct {
	// Origin is where the mistake is: a position in the file, a variable or a flag.
	Origin Origin
	// Key is the affected setting, such as "http.addr". It is empty if the mistake concerns no single setting.
	Key string
	// Message describes the mistake in one line.
	Message string
	// Hint suggests a correction in a few words, such as `did you mean "addr"?`. It may be empty.
	Hint string
	// Excerpt shows the affected lines of the file, with the position marked and secrets masked. It is empty for a variable or a flag.
	Excerpt string
	// Next is the command that the error message suggests running next, such as "holon config show --source".
	Next string
}

// Error formats the error for a terminal, in several lines without a final newline.
func (e *Error) Error() string {
	var b strings.Builder
	where := e.Origin.String()
	if e.Origin.Layer == FromFile {
		where = e.Origin.position()
	}
	b.WriteString("holon: config error  " + where + "  " + e.Message)
	if e.Hint != "" {
		b.WriteString("  (" + e.Hint + ")")
	}
	if e.Excerpt != "" {
		b.WriteString("\n" + e.Excerpt)
	}
	b.WriteString("\n  see: " + e.Next)
	return b.String()
}

// maxProblems limits the number of reported errors. A file meant for another program would otherwise cause hundreds.
const maxProblems = 10

// problemList collects errors in the order in which they are found. It keeps the first maxProblems, and counts the others.
type problemList struct {
	errs    []*Error
	dropped int
}

// add appends e to the list, unless e is nil. If e suggests no command to run next, add fills in a default command.
func (p *problemList) add(e *Error) {
	if e == nil {
		return
	}
	if e.Next == "" {
		e.Next = "holon config show --source"
		if e.Origin.Layer == FromFlag {
			e.Next = "holon run --help"
		}
	}
	if len(p.errs) == maxProblems {
		p.dropped++
		return
	}
	p.errs = append(p.errs, e)
}

// join returns all problems as one error, or nil if there are none.
func (p *problemList) join() error {
	var errs []error
	for _, e := range p.errs {
		errs = append(errs, e)
	}
	if p.dropped > 0 {
		last := p.errs[len(p.errs)-1]
		errs = append(errs, &Error{
			Origin:  Origin{Layer: last.Origin.Layer, Name: last.Origin.Name},
			Message: fmt.Sprintf("%d more problems are not shown", p.dropped),
			Next:    "holon config validate",
		})
	}
	return errors.Join(errs...)
}

func firstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line
}

// suggestionHint returns a hint for a user who typed an invalid value. The hint names the most similar valid value, or else lists all
// valid values.
func suggestionHint(text string, candidates []string, listTitle string) string {
	if best := settingtext.Nearest(text, candidates); best != "" {
		return settingtext.DidYouMean(best)
	}
	return listTitle + ": " + strings.Join(candidates, ", ")
}
