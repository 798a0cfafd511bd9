// Package accountfile reads the accounts that another system has exported as CSV or JSON Lines, for the command "holon user import".
//
// read.go detects the encoding and the format, and splits the file into rows of named values. fields.go converts such a row to an
// account. The user module validates the accounts; this package only rejects a row whose meaning is unclear.
package accountfile

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"holon/modules/user"
)

const (
	// maxRowBytes keeps a quote that is never closed, or a file without line breaks, from filling the memory.
	maxRowBytes = 1 << 20
	// maxNotices limits the notices, because each line of a JSON Lines file can have new keys.
	maxNotices = 100
)

// Row is one row of a file. If Err is not nil, the row is bad and Account must not be imported. Err never quotes a password hash.
type Row struct {
	// Line is the line on which the row starts, counted from 1.
	Line    int
	Account user.ImportedAccount
	Err     error
}

// Read calls handle for each row that is not empty, in the order of the file. It calls notify once for each fact that the user should
// check, such as an ignored column. It stops with an error if handle fails, or if the rest of the file cannot be read.
func Read(in io.Reader, notify func(string), handle func(Row) error) (err error) {
	r := &reader{notify: notify, notices: map[string]bool{}, firstLines: map[uint64]int{}, seed: maphash.MakeSeed()}
	r.lines = bufio.NewScanner(transform.NewReader(in, unicode.BOMOverride(transform.Nop)))
	r.lines.Buffer(nil, maxRowBytes)
	r.lines.Split(splitLines)
	for err == nil && r.nextLine() {
		if r.splitRow == nil {
			if err = r.detectFormat(); r.splitRow == nil || r.header != nil {
				continue
			}
		}
		line := r.line
		if values, splitErr := r.splitRow(); values != nil || splitErr != nil {
			account, parseErr := parseAccount(values)
			emailErr, idErr := r.checkUnique("email", strings.ToLower(account.Email), line), r.checkUnique("id", account.ID, line)
			err = handle(Row{Line: line, Account: account, Err: cmp.Or(splitErr, parseErr, emailErr, idErr)})
		}
	}
	if r.lines.Err() != nil {
		return fmt.Errorf("cannot read line %d: %w", r.line+1, r.lines.Err())
	} else if err == nil && r.splitRow == nil {
		return errors.New("found no header with a column named email: the file must be CSV with a header, or JSON Lines")
	}
	return err
}

type reader struct {
	notify  func(string)
	notices map[string]bool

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

// splitLines is like [bufio.ScanLines], but also ends a line at a lone CR, as Excel for Mac writes it.
func splitLines(data []byte, atEOF bool) (int, []byte, error) {
	if i := bytes.IndexAny(data, "\r\n"); i >= 0 && i+1 < len(data) && data[i] == '\r' && data[i+1] != '\n' {
		return i + 1, data[:i], nil
	} else if i < 0 && len(data) >= maxRowBytes {
		return 0, nil, errors.New("the line is longer than 1 MiB; if the file is a JSON array, convert it with jq -c '.[]'")
	}
	return bufio.ScanLines(data, atEOF)
}

// nextLine advances to the next line, and reports whether there is one.
func (r *reader) nextLine() bool {
	// After a read error, the scanner returns the incomplete last line. That line could pass for a row with a shorter value.
	if !r.lines.Scan() || r.lines.Err() != nil {
		return false
	}
	r.text, r.line = r.lines.Text(), r.line+1
	if !utf8.ValidString(r.text) {
		r.notifyOnce("reading text that is not UTF-8 as Windows-1252; if the file has another encoding, save it as UTF-8")
		r.text, _ = charmap.Windows1252.NewDecoder().String(r.text) // this decoder accepts every byte
	}
	return true
}

func (r *reader) notifyOnce(notice string) {
	if !r.notices[notice] && len(r.notices) < maxNotices {
		r.notices[notice] = true
		r.notify(notice)
	}
}

var (
	// multilineJSON matches the first line of a JSON array, or of an indented object.
	multilineJSON = regexp.MustCompile(`^\s*(\[\s*(\{|\]?$)|\{\s*$)`)
	// mongoValue matches an ID or a time as MongoDB and Auth0 export it.
	mongoValue = regexp.MustCompile(`^\{\s*"\$(oid|date)"\s*:\s*"([^"]*)"\s*\}$`)
	// splitArgon2 matches an Argon2 hash that is cut at its first comma. Counting cells does not find each such row, because the row's
	// last cells may be empty.
	splitArgon2 = regexp.MustCompile(`\$argon2\w*\$(v=\d+\$)?m=\d+$`)
)

// detectFormat sets splitRow if the current line is a JSON object, or a CSV header with a column for the address. Any other line counts
// as a title, as does Excel's "sep=" line.
func (r *reader) detectFormat() (err error) {
	switch {
	case multilineJSON.MatchString(r.text):
		return errors.New("the file is JSON, but not one object per line: convert an array with jq -c '.[]', or objects with jq -c")
	case strings.HasPrefix(strings.TrimSpace(r.text), "{"):
		r.splitRow = r.splitJSON
	case !strings.Contains(r.text, "@") && !hashPart.MatchString(r.text): // a data row can have the value "email" too
		for _, separator := range ",;\t|" {
			cells, _ := parseCSV(r.text, separator) // a wrong separator can cause an error
			if len(cells) > len(r.header) && slices.ContainsFunc(cells, func(name string) bool { return fieldOf(name) == "email" }) {
				r.splitRow, r.header, r.separator = r.splitCSV, cells, separator
			}
		}
		_, err = r.matchColumns(r.header, r.header)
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
		return nil, fmt.Errorf("a quote is misplaced or not closed (skipped to the end of line %d): quote the whole cell, and double each quote in it", r.line)
	case length == 0:
		return nil, nil
	case slices.ContainsFunc(cells, splitArgon2.MatchString):
		return nil, errors.New("the commas of an Argon2 hash split it into several cells: put the hash in double quotes")
	case length > len(r.header):
		return nil, fmt.Errorf("the row has %d cells, but the header has %d: put values that contain %q in double quotes", length, len(r.header), r.separator)
	}
	return r.matchColumns(r.header, cells[:length])
}

func (r *reader) splitJSON() (map[string]string, error) {
	var object map[string]json.RawMessage
	if strings.TrimSpace(r.text) == "" {
		return nil, nil
	} else if json.Unmarshal([]byte(r.text), &object) != nil {
		return nil, errors.New("the line is not one JSON object") // the error of encoding/json can quote a part of a hash
	}
	keys, cells := slices.Sorted(maps.Keys(object)), make([]string, len(object))
	for i, key := range keys {
		// Values other than strings and null stay as written, so that a large number keeps all its digits.
		if json.Unmarshal(object[key], &cells[i]) != nil {
			cells[i] = mongoValue.ReplaceAllString(string(object[key]), "$2")
		}
	}
	return r.matchColumns(keys, cells)
}

// matchColumns returns the cells by the field that their column name means. There must be a name for each cell.
func (r *reader) matchColumns(names, cells []string) (map[string]string, error) {
	values := map[string]string{}
	for i, cell := range cells {
		f := fieldOf(names[i])
		if names[i] == "confirmed_at" && slices.Contains(names, "email_confirmed_at") {
			f = "" // Supabase has both, and its confirmed_at may be about a phone number
		}
		switch _, taken := values[f]; {
		case taken:
			first := slices.IndexFunc(names, func(name string) bool { return fieldOf(name) == f })
			return nil, fmt.Errorf("the columns %q and %q both mean %s: remove or rename one", names[first], names[i], f)
		case f != "" && f != "password_hash" && hashPart.MatchString(cell): // a hash must not be stored as a name, or quoted in an error
			return nil, fmt.Errorf("%s holds a password hash: check the order of the cells", f)
		case f == "" && hashPart.MatchString(cell) && !slices.ContainsFunc(names, func(name string) bool { return fieldOf(name) == "password_hash" }):
			// A repeated import would not add the password to the account.
			return nil, fmt.Errorf("the column %.60q holds a password hash: rename it to password_hash, or remove it", names[i])
		case f != "":
			values[f] = strings.TrimSpace(cell)
		case cell != "" || names[i] != "":
			r.notifyOnce(fmt.Sprintf("ignoring the column %.60q", names[i]))
		}
	}
	return values, nil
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
