package loader

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"holon/configs/runtime/redact"
)

// excerptPrinter prints the lines of the configuration file that an error is about, without secrets.
type excerptPrinter struct {
	lines  []string
	schema *schema
}

// excerpt formats the line of the configuration file at the position o, with a caret below the column. The line of the parent key is
// shown above it, for context.
func (p *excerptPrinter) excerpt(o Origin) string {
	if o.Line < 1 || o.Line > len(p.lines) {
		return ""
	}
	var b strings.Builder
	width := max(2, len(strconv.Itoa(o.Line)))
	if o.parentLine > 0 && o.parentLine < o.Line {
		text, _ := p.displayLine(o.parentLine)
		fmt.Fprintf(&b, "    %*d | %s\n", width, o.parentLine, text)
	}
	text, visible := p.displayLine(o.Line)
	fmt.Fprintf(&b, "  > %*d | %s", width, o.Line, text)
	if o.Column <= visible+1 {
		margin := len("  >  | ") + width
		b.WriteString("\n" + strings.Repeat(" ", margin+o.Column-1) + "^")
	}
	return b.String()
}

// maxExcerptWidth is the maximum length of a line in an excerpt, in characters.
const maxExcerptWidth = 100

// displayLine returns a line of the file, shortened and without control characters or secrets. The second result is how many
// characters at the start are unchanged, so that a caret can point at them.
func (p *excerptPrinter) displayLine(line int) (string, int) {
	text, masked := p.lineWithoutSecrets(line - 1)
	out := []rune(strings.Map(printableRune, text))
	if len(out) > maxExcerptWidth {
		return string(out[:maxExcerptWidth]) + " …", maxExcerptWidth
	}
	if masked {
		return string(out) + "***", len(out)
	}
	return string(out), len(out)
}

// printableRune replaces a character that a terminal would interpret or hide. A tab becomes a space, so that the caret stays aligned.
func printableRune(r rune) rune {
	switch {
	case r == '\t':
		return ' '
	case !unicode.IsPrint(r):
		return '\uFFFD'
	}
	return r
}

// keyPattern matches a possible key and its colon in a line of YAML.
var keyPattern = regexp.MustCompile(`["']?([\pL\pN_.-]+)["']?[ \t]*:`)

// secretKeyPattern matches YAML keys that commonly hold secrets, such as "password". It also protects secrets for which this program
// has no setting, such as those of a broker that it does not include.
var secretKeyPattern = regexp.MustCompile(`(?i)(^|[_-])(secrets?|password|authorization|secret_access_key|session_token|api[_-]?key)$`)

// anchorPattern matches a YAML anchor (&name) that is not followed by "{". Error messages hide the value after such an anchor, because
// a secret setting may refer to that value.
var anchorPattern = regexp.MustCompile(`(?:^|[\s\[{,])(&[^\s\[\]{},]+)(?:\s*$|\s+[^\s{])`)

// lineWithoutSecrets returns a line of the configuration file, cut off before any secret. Lines count from 0.
//
// The file may be invalid YAML, so the function works on the plain text, and hides too much rather than too little. It hides:
//   - the text after a secret's key
//   - the lines that are indented below that key
//   - following lines that have no key
func (p *excerptPrinter) lineWithoutSecrets(line int) (text string, masked bool) {
	text = p.lines[line]
	section := p.topLevelKeyAt(line)
	end := p.offsetAfterSecretKey(text, section)
	if m := anchorPattern.FindStringSubmatchIndex(text); m != nil && strings.TrimSpace(text[m[3]:]) != "" && (end == 0 || m[3] < end) {
		text, masked = text[:m[3]]+" ", true
	} else if end > 0 {
		return text[:end] + " ", true
	}
	lacksKey, depth := !containsYAMLKey(text), indentWidth(text)
	isBareValue := !strings.Contains(text+" ", ": ") // such as user:password, which only resembles a key
	if strings.HasPrefix(text[depth:], "-") {
		depth++ // a list's dashes may have the same indentation as its key
	}
	for i := line - 1; i >= 0 && (lacksKey || depth > 0); i-- {
		above := p.lines[i]
		if !lacksKey && indentWidth(above) >= depth || !containsYAMLKey(above) {
			continue
		}
		if p.offsetAfterSecretKey(above, section) > 0 || (lacksKey || isBareValue) && anchorPattern.MatchString(above) {
			return "", true
		}
		lacksKey, isBareValue, depth = false, false, min(depth, indentWidth(above))
	}
	if safe := redact.Secrets(text); safe != text {
		text, _, _ = strings.Cut(safe, redact.Mask)
		masked = true
	}
	// Hide the rest of any URL in a broker's or webhook's settings. A webhook's URL is a secret, and its key may be mistyped.
	if at := strings.Index(text, "://"); at >= 0 && p.schema.namedSectionForKey(section) != nil {
		return text[:at+len("://")], true
	}
	return text, masked
}

// topLevelKeyAt returns the top-level YAML key under which a line of the file stands, or "" if the key is missing or unknown.
func (p *excerptPrinter) topLevelKeyAt(line int) string {
	for _, text := range slices.Backward(p.lines[:line+1]) {
		if text == "" || indentWidth(text) > 0 || text[0] == '#' {
			continue
		}
		if key, _, _ := strings.Cut(text, ":"); slices.Contains(p.schema.children[""], key) {
			return key
		}
		break
	}
	return ""
}

// maxKeySearchBytes limits how much of a line is searched for keys. It is more than an excerpt shows.
const maxKeySearchBytes = 1 << 10

// offsetAfterSecretKey returns the offset after the colon of the first secret key in text, or 0 if there is none.
func (p *excerptPrinter) offsetAfterSecretKey(text, section string) int {
	for _, m := range keyPattern.FindAllStringSubmatchIndex(text[:min(len(text), maxKeySearchBytes)], -1) {
		if key := text[m[2]:m[3]]; p.schema.isSecret(key, section) || secretKeyPattern.MatchString(key) {
			return m[1]
		}
	}
	return 0
}

func containsYAMLKey(text string) bool {
	text = text[:min(len(text), maxKeySearchBytes)]
	return strings.Contains(text, ":") && keyPattern.MatchString(text)
}

func indentWidth(text string) int { return len(text) - len(strings.TrimLeft(text, " \t")) }

// unquotedStarPattern matches a line in which an unquoted * is a whole value.
var unquotedStarPattern = regexp.MustCompile(`^[^"'#*]*(?:: |- |\[|,) *\* *(?:[\],}#]|$)`)

// unquotedBracePattern matches an unquoted path that contains { inside an inline YAML mapping, such as {path: /shop/{id}}.
var unquotedBracePattern = regexp.MustCompile(`^[^#]*[{,] *\w+: /[^\s"',{}]*\{`)

// syntaxHint returns a hint about a misleading character in a line, such as a non-breaking space, or "" if there is none. Most of
// these characters come from text copied from a web page.
func (p *excerptPrinter) syntaxHint(line int) string {
	if line < 1 || line > len(p.lines) {
		return ""
	}
	column := 0
	for i, r := range p.lines[line-1] {
		column++
		before := strings.TrimSpace(p.lines[line-1][:i])
		switch {
		case r != ' ' && unicode.Is(unicode.Zs, r):
			return fmt.Sprintf("column %d has a character that only looks like a space, %U: replace it with a space", column, r)
		case strings.ContainsRune("\u200b\u2060\ufeff", r):
			return fmt.Sprintf("column %d has an invisible character, %U: delete it", column, r)
		case r == '\t' && before == "":
			return fmt.Sprintf("column %d has a tab: indent with spaces", column)
		case r == '*' && unquotedStarPattern.MatchString(p.lines[line-1]):
			return `* begins an alias in YAML; put it in quotes: "*"`
		case r == '{' && unquotedBracePattern.MatchString(p.lines[line-1]):
			return `between { and }, a value with a { needs quotes, such as "/shop/{rest...}"`
		case strings.ContainsRune("“”„", r) && strings.HasSuffix(before, ":"):
			return fmt.Sprintf(`column %d has %c, which YAML does not read as a quotation mark: replace it with "`, column, r)
		}
	}
	return ""
}
