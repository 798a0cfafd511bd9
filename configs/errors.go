package configs

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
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

// maxQuotedBytes limits how much of the user's input a message repeats.
const maxQuotedBytes = 60

// quoteUserInput formats the user's input for a message: quoted, shortened and without secrets.
func quoteUserInput(text string) string {
	if text = HideSecrets(text); len(text) > maxQuotedBytes {
		return strconv.Quote(strings.ToValidUTF8(text[:maxQuotedBytes], "")) + "…"
	}
	return strconv.Quote(text)
}

func firstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line
}

// suggestionHint returns a hint for a user who typed an invalid value. The hint names the most similar valid value, or else lists all
// valid values.
func suggestionHint(text string, candidates []string, listTitle string) string {
	if best := Nearest(text, candidates); best != "" {
		return didYouMean(best)
	}
	return listTitle + ": " + strings.Join(candidates, ", ")
}

func didYouMean(name string) string { return `did you mean "` + name + `"?` }

// Nearest returns the candidate that the user most likely meant by a mistyped word, or "" if no candidate is similar. It ignores case.
// In a tie, the first candidate wins.
func Nearest(word string, candidates []string) string {
	best, least := "", maxTypos+1
	for _, c := range candidates {
		// Short names allow fewer typos, because two typos in four letters make another word: HOLON_HOME is not a mistyped HOLON_NAME.
		limit := min(maxTypos, max(1, len(c)/3))
		if max(len(word)-len(c), len(c)-len(word)) > 4*limit { // a character has at most four bytes
			continue
		}
		if d := editDistance([]rune(strings.ToLower(word)), []rune(strings.ToLower(c))); d <= limit && d < len(c) && d < least {
			best, least = c, d
		}
	}
	return best
}

// maxTypos is the maximum edit distance at which Nearest suggests a candidate.
const maxTypos = 2

// editDistance counts the edits that turn a into b. An edit inserts, deletes or replaces a character, or swaps two adjacent
// characters. The algorithm is optimal string alignment, which needs only the last three rows of its table.
func editDistance(a, b []rune) int {
	older, old, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range old {
		old[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(old[j]+1, row[j-1]+1, old[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], older[j-2]+1)
			}
		}
		older, old, row = old, row, older
	}
	return old[len(b)]
}
