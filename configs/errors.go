package configs

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Error is one thing wrong with what the user said, and what to do about it.
type Error struct {
	// Origin is where the user said it.
	Origin Origin
	// Key is the setting it is about, such as "http.addr", or empty when it is about none.
	Key string
	// Message says what is wrong, in one line.
	Message string
	// Hint is a way out in a few words, such as `did you mean "addr"?`; it may be empty.
	Hint string
	// Excerpt holds the lines of the file around the fault, marked and without secrets; empty outside files.
	Excerpt string
	// Next is the command to type next.
	Next string
}

// Error writes all there is to know, in several lines without a final newline, ready for a terminal.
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

// maxProblems bounds a report: whoever feeds the loader some other program's file needs to see that, not all of it.
const maxProblems = 10

// problemList collects what is wrong in the order in which it was found, which depends on nothing but the input.
type problemList struct {
	errs    []*Error
	dropped int
}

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

// join returns all problems as one error, nil when there are none.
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

// maxQuotedBytes is how many bytes of what the user wrote a message repeats.
const maxQuotedBytes = 60

// quote repeats what the user wrote, so that it cannot garble the line it is put in.
func quote(text string) string {
	if text = HideSecrets(text); len(text) > maxQuotedBytes {
		return strconv.Quote(strings.ToValidUTF8(text[:maxQuotedBytes], "")) + "…"
	}
	return strconv.Quote(text)
}

func firstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line
}

// suggestionHint returns the hint for a word that is none of the candidates: the one that was probably meant, else all.
func suggestionHint(text string, candidates []string, listTitle string) string {
	if best := Nearest(text, candidates); best != "" {
		return didYouMean(best)
	}
	return listTitle + ": " + strings.Join(candidates, ", ")
}

func didYouMean(name string) string { return `did you mean "` + name + `"?` }

// Nearest returns the candidate that word was probably meant to be, the first of equals, or "" when none is close.
func Nearest(text string, candidates []string) string {
	best, least := "", maxTypos+1
	for _, c := range candidates {
		// Short names allow fewer typos, because two typos in four letters make another word: HOLON_HOME is not a mistyped HOLON_NAME.
		limit := min(maxTypos, max(1, len(c)/3))
		if max(len(text)-len(c), len(c)-len(text)) > 4*limit { // a character has at most four bytes
			continue
		}
		if d := editDistance([]rune(strings.ToLower(text)), []rune(strings.ToLower(c))); d <= limit && d < len(c) && d < least {
			best, least = c, d
		}
	}
	return best
}

// maxTypos is the most slips of the finger a suggestion is offered for.
const maxTypos = 2

// editDistance counts the insertions, deletions, replacements and swaps of neighbours that turn a into b (optimal string
// alignment). It keeps three rows of the table: the present one, the one before, and for swaps the one before that.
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
