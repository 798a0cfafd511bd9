// Package accountfile reads the accounts that another system has exported as CSV or JSON, for the command "holon user import".
//
// text.go turns the file into text. read.go detects the format, and splits the text into rows of named cells. document.go finds the rows in
// JSON that spans lines. columns.go decides which field each cell means, and fields.go and hashes.go convert the values. The user module
// validates the accounts; this package only rejects a row whose meaning is unclear.
package accountfile

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"regexp"
	"slices"
	"strings"

	"holon/modules/user"
)

const (
	// maxRowBytes keeps a quote that is never closed, or a file without line breaks, from filling the memory.
	maxRowBytes = 1 << 20
	// maxNotices limits the notices about ignored columns and values, because each line of a JSON Lines file can have new keys.
	maxNotices = 100
)

// Row is one row of a file. If Err is not nil, the row is bad and Account must not be imported. Err never quotes a password hash.
type Row struct {
	// Line is the line on which the row starts, counted from 1. Skipped counts the further lines that a misplaced quote has swallowed.
	Line, Skipped int
	Account       user.ImportedAccount
	Err           error
}

// Read calls handle for each row that is not empty, in the order of the file. in is the text from [ReadText]. columns maps the names of
// columns to [Fields], where the usual names do not fit. Read calls notify once for each fact that the user should check, such as an
// ignored column. It stops with an error if handle fails, or if the rest of the file cannot be read.
func Read(in io.Reader, columns map[string]string, notify func(string), handle func(Row) error) error {
	r := &reader{notify: notify, handle: handle, notices: map[string]bool{}, firstLines: map[uint64]int{}, seed: maphash.MakeSeed()}
	r.columns = columnMatcher{chosen: columns, known: map[string]column{}, notify: r.notifyOnce}
	text := bufio.NewReaderSize(in, maxRowBytes)
	if start, _ := text.Peek(maxRowBytes); !documentStart.Match(start) { // a later read repeats the error
		return cmp.Or(r.readLines(text), r.columns.checkChosenExist(false))
	}
	r.splitRow = r.splitJSON
	r.notifyOnce("the file is one JSON document, so each of its accounts counts as one line")
	err := readDocument(text, func(account []byte) error {
		r.setLine(string(account))
		return r.readRow()
	})
	return cmp.Or(err, r.columns.checkChosenExist(false))
}

type reader struct {
	handle  func(Row) error
	notify  func(string)
	notices map[string]bool
	columns columnMatcher

	lines *bufio.Scanner
	// text is the current line in UTF-8, without the line break. line is its number.
	text string
	line int

	// splitRow returns the values of the row that starts on the current line, or nil if the row is empty. splitRow itself is nil until the
	// format is known. header and separator are set only for CSV.
	splitRow  func() (map[string]string, error)
	header    []string
	separator rune

	// firstLines maps the hash of each ID and address to the line that had it. Hashes take far less memory than the values. The seed is
	// random, so a collision, which is very unlikely, does not recur when the import is repeated.
	firstLines map[uint64]int
	seed       maphash.Seed
}

// readLines reads CSV or JSON Lines.
func (r *reader) readLines(in io.Reader) (err error) {
	r.lines = bufio.NewScanner(in)
	r.lines.Buffer(nil, maxRowBytes)
	r.lines.Split(splitLines)
	for err == nil && r.nextLine() {
		if r.splitRow == nil {
			if err = r.detectFormat(); r.splitRow == nil || r.header != nil {
				continue
			}
		}
		err = r.readRow()
	}
	if r.lines.Err() != nil {
		return fmt.Errorf("cannot read line %d: %w", r.line+1, r.lines.Err())
	} else if err == nil && r.splitRow == nil {
		return errors.New("found no header with a column named email: add a header, name the column with --column NAME=email, or export JSON")
	}
	return err
}

var errQuote = errors.New("a quote is misplaced or not closed")

// readRow passes on the row that starts on the current line, unless it is empty.
func (r *reader) readRow() error {
	row := Row{Line: r.line}
	values, splitErr := r.splitRow()
	switch {
	case values == nil && splitErr == nil:
		return nil
	case errors.Is(splitErr, errQuote):
		row.Skipped = r.line - row.Line
	case splitErr == nil && values["id"] == "" && r.columns.isChosen("id"): // no later import could replace a new ID
		splitErr = errors.New("the column that --column maps to id is missing or empty")
	case strings.Contains(values["id"], "|"):
		r.notifyOnce("an id cannot have a bar, so auth0|123 becomes 123, and github|123 becomes github_123")
	}
	row.Account, row.Err = parseAccount(values)
	emailErr := r.checkUnique("email", strings.ToLower(row.Account.Email), row.Line)
	idErr := r.checkUnique("id", row.Account.ID, row.Line)
	row.Err = cmp.Or(splitErr, row.Err, emailErr, idErr)
	return r.handle(row)
}

// splitLines is like [bufio.ScanLines], but also ends a line at a lone CR, as Excel for Mac writes it.
func splitLines(data []byte, atEOF bool) (int, []byte, error) {
	if i := bytes.IndexAny(data, "\r\n"); i >= 0 && i+1 < len(data) && data[i] == '\r' && data[i+1] != '\n' {
		return i + 1, data[:i], nil
	} else if i < 0 && len(data) >= maxRowBytes {
		return 0, nil, errors.New("the line is longer than 1 MiB; if the file is JSON, indent it with jq")
	}
	return bufio.ScanLines(data, atEOF)
}

// nextLine advances to the next line, and reports whether there is one.
func (r *reader) nextLine() bool {
	// After a read error, the scanner returns the incomplete last line. That line could pass for a row with a shorter value.
	if !r.lines.Scan() || r.lines.Err() != nil {
		return false
	}
	r.setLine(r.lines.Text())
	return true
}

func (r *reader) setLine(text string) {
	r.text = text
	r.line++
}

func (r *reader) notifyOnce(notice string) {
	if !r.notices[notice] && (len(r.notices) < maxNotices || !strings.HasPrefix(notice, "ignoring")) {
		r.notices[notice] = true
		r.notify(notice)
	}
}

var (
	// escapedAddress matches an address in Auth0's CSV, which puts an apostrophe before each text to protect spreadsheets.
	escapedAddress = regexp.MustCompile(`^'\S+@\S*[^']$`)
	// splitArgon2 matches an Argon2 hash that is cut at its first comma. Counting cells does not find each such row, because the row's
	// last cells may be empty.
	splitArgon2 = regexp.MustCompile(`\$argon2\w*\$(v=\d+\$)?m=\d+$`)
)

// detectFormat sets splitRow if the current line is a JSON object, or a CSV header with a column for the address. Any other line counts
// as a title, as does Excel's "sep=" line.
func (r *reader) detectFormat() (err error) {
	switch {
	case strings.HasPrefix(strings.TrimSpace(r.text), "{"):
		r.splitRow = r.splitJSON
	case !strings.Contains(r.text, "@") && !hashPart.MatchString(r.text): // a data row can have the value "email" too
		for _, separator := range ",;\t|" {
			cells, _ := parseCSV(r.text, separator) // a wrong separator can cause an error
			if len(cells) > len(r.header) && slices.ContainsFunc(cells, func(name string) bool { return r.columns.columnOf(name).field == "email" }) {
				r.splitRow, r.header, r.separator = r.splitCSV, cells, separator
			}
		}
		if _, err = r.columns.match(r.withHeader(nil)); err == nil && r.header != nil {
			err = r.columns.checkChosenExist(true) // before any row is stored
		}
	}
	return err
}

func parseCSV(text string, separator rune) ([]string, error) {
	c := csv.NewReader(strings.NewReader(text))
	c.Comma, c.TrimLeadingSpace = separator, separator != '\t' // with tabs, TrimLeadingSpace would drop empty cells
	return c.Read()
}

// splitCSV splits a CSV row. Missing cells at the end count as empty, because spreadsheets may leave them out.
func (r *reader) splitCSV() (map[string]string, error) {
	cells, err := parseCSV(r.text, r.separator)
	if errors.Is(err, csv.ErrQuote) { // a quoted cell may continue on the next lines
		row := bytes.NewBufferString(r.text)
		for quotes := strings.Count(r.text, `"`); quotes%2 == 1 && row.Len() < maxRowBytes && r.nextLine(); quotes += strings.Count(r.text, `"`) {
			row.WriteString("\n" + r.text)
		}
		cells, err = parseCSV(row.String(), r.separator)
	}
	length := 0
	for i, cell := range cells {
		if slices.Contains([]string{"", "NULL", "null", `\N`}, strings.TrimSpace(cell)) {
			cells[i] = ""
		} else {
			length = i + 1
		}
	}
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, fmt.Errorf("%w (skipped to the end of line %d): quote the whole cell, and double each quote in it", errQuote, r.line)
	case length == 0:
		return nil, nil
	case slices.ContainsFunc(cells, splitArgon2.MatchString):
		return nil, errors.New("the commas of an Argon2 hash split it into several cells: put the hash in double quotes")
	case length > len(r.header):
		return nil, fmt.Errorf("the row has %d cells, but the header has %d: put values that contain %q in double quotes", length, len(r.header), r.separator)
	}
	return r.columns.match(r.withHeader(cells[:length]))
}

// withHeader returns a cell for each column of the header.
func (r *reader) withHeader(values []string) []cell {
	cells := make([]cell, len(r.header))
	isEscaped := slices.ContainsFunc(values, escapedAddress.MatchString)
	for i, name := range r.header {
		cells[i].name = name
		if i < len(values) {
			cells[i].text = values[i]
		}
		if isEscaped {
			cells[i].text = strings.TrimPrefix(cells[i].text, "'")
		}
	}
	return cells
}

func (r *reader) splitJSON() (map[string]string, error) {
	switch cells := jsonCells("", r.text); {
	case strings.TrimSpace(r.text) == "":
		return nil, nil
	case cells == nil:
		return nil, errors.New("the line is not one JSON object with values")
	case cells[0].name != "fields" || !hasColumn(cells, "model"):
		return r.columns.match(cells)
	case strings.Contains(r.text, `"last_login"`): // Django's dumpdata, in which each model of users has that field
		return r.columns.match(append(jsonCells("", cells[0].text), cells[1:]...))
	}
	r.notifyOnce("skipping the rows of Django models that are not users")
	return nil, nil
}

// checkUnique records the value, and fails if an earlier line had it. The node cannot do this check: it would count the repeated row as
// an existing account, and in a dry run it keeps nothing of earlier batches.
func (r *reader) checkUnique(f, value string, line int) error {
	key := maphash.Comparable(r.seed, [2]string{f, value})
	if first, seen := r.firstLines[key]; seen && value != "" {
		return fmt.Errorf("line %d has the same %s", first, f)
	}
	r.firstLines[key] = line
	return nil
}
