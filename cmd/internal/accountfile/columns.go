package accountfile

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"holon/modules/user"
	"holon/transport/contract"
)

// columnNames lists the column names that mean each field, in lower case and without separators.
var columnNames = map[string][]string{
	"id":                 {"id", "userid", "uid"},
	"email":              {"email", "emailaddress", "mail", "useremail"},
	"name":               {"name", "fullname", "displayname"},
	"first_name":         {"firstname", "givenname"},
	"last_name":          {"lastname", "familyname", "surname"},
	"password_hash":      {"passwordhash", "password", "encryptedpassword", "passworddigest", "hashedpassword", "userpass", "hash"},
	"password_hasher":    {"passwordhasher"},
	"email_verified":     {"emailverified", "verified", "isverified", "emailconfirmed", "emailverifiedat", "emailconfirmedat", "verifiedat", "confirmedat"},
	"verified_addresses": {"verifiedemailaddresses"},
	"roles":              {"roles", "role"},
	"created_at":         {"createdat", "created", "datejoined", "datecreated", "creationtime", "insertedat"},
}

// fallbackNames lists the columns that count only if no other column has a value for their field.
var fallbackNames = map[string][]string{
	"id":             {"pk", "localid", "altid"},
	"email":          {"primaryemailaddress", "identifiers.email.value"},
	"name":           {"rawusermetadata.fullname", "rawusermetadata.name", "rawusermetadata.displayname"},
	"first_name":     {"rawusermetadata.firstname"},
	"last_name":      {"rawusermetadata.lastname"},
	"password_hash":  {"credentials.password"},
	"email_verified": {"identifiers.email.verified"},
	"created_at":     {"createdtimestamp"},
}

const suspendedWords = `(suspended|banned|blocked|locked|disabled|deleted|deactivated|inactive|archived|discarded)`

// stateNames match the names of the columns that say whether an account may sign in. A row may have several of each kind.
var stateNames = map[string]*regexp.Regexp{
	"suspended":       regexp.MustCompile(`^(is|account)?` + suspendedWords + `(at|on|date)?$`),
	"suspended_until": regexp.MustCompile(`^(` + suspendedWords + `until|lockoutend)$`),
	"active":          regexp.MustCompile(`^(is|account)?(active|enabled)$`),
	"status":          regexp.MustCompile(`^(account|user)?(status|state)$`),
}

var nameSeparators = strings.NewReplacer(" ", "", "\u00a0", "", "\t", "", "_", "", "-", "", "'", "")

func normalizeName(name string) string { return nameSeparators.Replace(strings.ToLower(name)) }

// Ignore is the field of a column that the user wants to leave out.
const Ignore = "ignore"

// Fields returns the fields that a column can be mapped to, sorted.
func Fields() []string {
	return slices.Sorted(slices.Values(slices.AppendSeq(slices.AppendSeq([]string{Ignore}, maps.Keys(stateNames)), maps.Keys(columnNames))))
}

// column is the meaning of a column's name. Its field is empty if the name is unknown.
type column struct {
	field      string
	isFallback bool
}

// columnMatcher decides which field each column of a file means.
type columnMatcher struct {
	// chosen has the user's choices of a field, by the column's name. known has the result for each name that the file has had so far.
	chosen map[string]string
	known  map[string]column
	notify func(string)
}

func (m *columnMatcher) columnOf(name string) column {
	c, isKnown := m.known[name]
	if isKnown {
		return c
	}
	plain := normalizeName(name)
	for f := range columnNames {
		if isFallback := slices.Contains(fallbackNames[f], plain); isFallback || slices.Contains(columnNames[f], plain) {
			c = column{f, isFallback}
		}
	}
	if m.isChosen(c.field) {
		c = column{}
	}
	for f, pattern := range stateNames {
		if pattern.MatchString(plain) {
			c = column{field: f}
		}
	}
	if m.chosen[name] != "" {
		c = column{field: m.chosen[name]}
	}
	if len(m.known) < 10*maxNotices || m.chosen[name] != "" {
		m.known[name] = c
	}
	return c
}

// checkChosenExist fails if the user has mapped a column that the file has not had. A misspelt name could otherwise lose each suspension.
// A header does not show the members of cells.
func (m *columnMatcher) checkChosenExist(afterHeader bool) error {
	for name := range m.chosen {
		if m.known[name].field == "" && (!afterHeader || !strings.Contains(name, ".")) {
			return fmt.Errorf("found no column %q: give --column the name exactly as the file has it", name)
		}
	}
	return nil
}

// cell is a value with the name of its column.
type cell struct{ name, text string }

// match returns the cells by the field that their name means. The field "suspended" is "true" if any cell forbids signing in.
func (m *columnMatcher) match(cells []cell) (map[string]string, error) {
	values := map[string]string{}
	firstNames := map[string]string{}
	cells = m.expand(cells)
	for _, c := range cells {
		col := m.columnOf(c.name)
		text := strings.TrimSpace(c.text)
		if col.field != "" && m.isSuperseded(c.name, cells) && m.chosen[c.name] == "" {
			col = column{}
		}
		switch f := col.field; {
		case f == Ignore:
		case f != "" && f != "password_hash" && hashPart.MatchString(text): // a hash must not be stored as a name, or quoted in an error
			return nil, fmt.Errorf("%s holds a password hash: check the order of the cells", f)
		case f == "" && hashPart.MatchString(text) && !m.hasHashColumn(cells):
			return nil, fmt.Errorf("the column %.60q holds a password hash: map it to password_hash or to ignore with --column", c.name)
		case f == "status" && !stateNames["suspended"].MatchString(strings.ToLower(text)):
			if text != "" && !strings.EqualFold(text, "active") {
				m.notify(fmt.Sprintf("ignoring the value %.16q of the column %.60q, so these accounts can sign in", text, c.name))
			}
		case stateNames[f] != nil:
			if isSuspended, err := parseState(f, text); err != nil {
				return nil, fmt.Errorf("%.60s %w; or ignore the column with --column", c.name, err)
			} else if isSuspended {
				values["suspended"] = "true"
			}
		case col.isFallback && f == "name" && !fitsName(text): // a user may write anything into metadata
		case col.isFallback:
			values[f] = cmp.Or(values[f], text)
		case firstNames[f] != "":
			return nil, fmt.Errorf("the columns %q and %q both mean %s: choose one with --column NAME=%[3]s", firstNames[f], c.name, f)
		case f != "":
			values[f] = cmp.Or(text, values[f])
			firstNames[f] = c.name
		case c != cell{}:
			m.notify(fmt.Sprintf("ignoring the column %.60q", c.name))
		}
	}
	return values, nil
}

// isChosen reports whether the user has mapped a column to the field.
func (m *columnMatcher) isChosen(field string) bool {
	return slices.Contains(slices.Collect(maps.Values(m.chosen)), field)
}

func (m *columnMatcher) hasHashColumn(cells []cell) bool {
	return slices.ContainsFunc(cells, func(c cell) bool { return m.columnOf(c.name).field == "password_hash" })
}

func fitsName(text string) bool { return len(text) <= user.MaxName && contract.IsText(text) }

// isSuperseded reports whether a column yields to a better one. Supabase's confirmed_at may be about a phone number, and Auth0's _id is
// internal if the user has an alt_id.
func (m *columnMatcher) isSuperseded(name string, cells []cell) bool {
	switch {
	case normalizeName(name) == "confirmedat":
		return hasColumn(cells, "emailconfirmedat")
	case name == "_id":
		return slices.ContainsFunc(cells, func(c cell) bool { return c.name == "alt_id" && c.text != "" && m.chosen[c.name] == "" })
	default:
		return false
	}
}

func hasColumn(cells []cell, normalizedName string) bool {
	return slices.ContainsFunc(cells, func(c cell) bool { return normalizeName(c.name) == normalizedName })
}

// maxDepth limits how deep expand looks into a cell, because each level parses the JSON again.
const maxDepth = 3

// expand replaces each unknown column that holds JSON with its members, under names such as profile.email.
func (m *columnMatcher) expand(cells []cell) (expanded []cell) {
	for _, c := range cells {
		if m.columnOf(c.name).field == "" && strings.Count(c.name, ".") < maxDepth && strings.Contains(c.text, "{") {
			if members := jsonCells(c.name+".", c.text); members != nil {
				expanded = append(expanded, m.expand(members)...)
				continue
			}
		}
		expanded = append(expanded, c)
	}
	return expanded
}

// mongoValue matches an ID or a time as MongoDB and Auth0 export it.
var mongoValue = regexp.MustCompile(`^\{\s*"\$(oid|date)"\s*:\s*"([^"]*)"\s*\}$`)

// jsonCells returns the members of a JSON object, with a prefix before their names. For an array, it returns the objects that have a member
// "type", each under that type. For any other text, it returns nil.
func jsonCells(prefix, text string) (cells []cell) {
	var object map[string]json.RawMessage
	var array []json.RawMessage
	if json.Unmarshal([]byte(text), &object) != nil && json.Unmarshal([]byte(text), &array) != nil {
		return nil
	}
	for _, element := range array {
		if typed := new(struct{ Type string }); json.Unmarshal(element, typed) == nil && typed.Type != "" {
			cells = append(cells, cell{prefix + typed.Type, string(element)})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(object)) {
		c := cell{name: prefix + key}
		// Values other than strings and null stay as written, so that a large number keeps all its digits.
		if json.Unmarshal(object[key], &c.text) != nil {
			c.text = mongoValue.ReplaceAllString(string(object[key]), "$2")
		}
		cells = append(cells, c)
	}
	return cells
}
