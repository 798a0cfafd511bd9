package configs

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// excerptPrinter prints the lines of the configuration file that an error is about, without secrets.
type excerptPrinter struct {
	lines  []string
	schema *schema
}

// excerpt draws the line of o with a mark below its column, under the line of the key that holds it, because a
// setting means nothing without its group.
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

// maxExcerptWidth is the longest line an excerpt shows, in characters.
const maxExcerptWidth = 100

// displayLine is a line made safe for a terminal and for a log: no control characters, no secrets, no endless line. The
// second result counts the leading characters that stand where they stand in the file.
func (p *excerptPrinter) displayLine(line int) (string, int) {
	text, masked := p.maskLine(line - 1)
	out := []rune(strings.Map(printableRune, strings.ToValidUTF8(text, "\uFFFD")))
	if len(out) > maxExcerptWidth {
		return string(out[:maxExcerptWidth]) + " …", maxExcerptWidth
	}
	if masked {
		return string(out) + "***", len(out)
	}
	return string(out), len(out)
}

// printableRune replaces what a terminal would obey or hide. A tab becomes a space so that the mark stays below its place.
func printableRune(r rune) rune {
	switch {
	case r == '\t':
		return ' '
	case !unicode.IsPrint(r):
		return '\uFFFD'
	}
	return r
}

// keyPattern finds what may be a key in a line of YAML, and the colon behind it.
var keyPattern = regexp.MustCompile(`["']?([\pL\pN_.-]+)["']?[ \t]*:`)

// secretKeyPattern finds the secrets of settings that the program does not have, such as those of a broker that it does not link.
var secretKeyPattern = regexp.MustCompile(`(?i)(^|[_-])(secrets?|password|authorization|secret_access_key|session_token|api[_-]?key)$`)

// anchorPattern finds an anchor, unless a group in braces follows it. An alias elsewhere may make its value a secret.
var anchorPattern = regexp.MustCompile(`(?:^|[\s\[{,])(&[^\s\[\]{},]+)(?:\s*$|\s+[^\s{])`)

// maskLine cuts a line, given by its index, before a secret. It goes by the text alone, for it must hold in a file that is
// no YAML, and where in doubt it cuts: a secret is what follows its key on the line, what is indented below that, and
// every line without a key of its own.
func (p *excerptPrinter) maskLine(line int) (text string, masked bool) {
	text = p.lines[line]
	section := p.sectionOf(line)
	end := p.secretKeyEnd(text, section)
	if m := anchorPattern.FindStringSubmatchIndex(text); m != nil && strings.TrimSpace(text[m[3]:]) != "" && (end == 0 || m[3] < end) {
		text, masked = text[:m[3]]+" ", true
	} else if end > 0 {
		return text[:end] + " ", true
	}
	lacksKey, depth := !hasKey(text), indentWidth(text)
	isBareValue := !strings.Contains(text+" ", ": ") // such as user:password, which only looks like a key
	if strings.HasPrefix(text[depth:], "-") {
		depth++ // items of a list may stand below the first letter of its key
	}
	for i := line - 1; i >= 0 && (lacksKey || depth > 0); i-- {
		above := p.lines[i]
		if !lacksKey && indentWidth(above) >= depth || !hasKey(above) {
			continue
		}
		if p.secretKeyEnd(above, section) > 0 || (lacksKey || isBareValue) && anchorPattern.MatchString(above) {
			return "", true
		}
		lacksKey, isBareValue, depth = false, false, min(depth, indentWidth(above))
	}
	if safe := HideSecrets(text); safe != text {
		text, _, _ = strings.Cut(safe, secretMask)
		masked = true
	}
	if at := strings.Index(text, "://"); at >= 0 && p.schema.namedSectionForKey(section) != nil { // a webhook's URL is a secret under a wrong key too
		return text[:at+len("://")], true
	}
	return text, masked
}

// sectionOf returns the top-level setting or group that a line stands in, and "" where that is not clear.
func (p *excerptPrinter) sectionOf(line int) string {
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

// maxKeySearchBytes is how far into a line keys are looked for, in bytes: further than an excerpt shows.
const maxKeySearchBytes = 1 << 10

// secretKeyEnd is the offset behind the colon of the first secret key in text, 0 if there is none.
func (p *excerptPrinter) secretKeyEnd(text, section string) int {
	for _, m := range keyPattern.FindAllStringSubmatchIndex(text[:min(len(text), maxKeySearchBytes)], -1) {
		if key := text[m[2]:m[3]]; p.schema.isSecret(key, section) || secretKeyPattern.MatchString(key) {
			return m[1]
		}
	}
	return 0
}

func hasKey(text string) bool {
	text = text[:min(len(text), maxKeySearchBytes)]
	return strings.Contains(text, ":") && keyPattern.MatchString(text)
}

func indentWidth(text string) int { return len(text) - len(strings.TrimLeft(text, " \t")) }

// unquotedStarPattern finds a * that is a whole value and has no quotes.
var unquotedStarPattern = regexp.MustCompile(`^[^"'#*]*(?:: |- |\[|,) *\* *(?:[\],}#]|$)`)

// unquotedBracePattern finds a path with a { that has no quotes, in a group that is written on one line.
var unquotedBracePattern = regexp.MustCompile(`^[^#]*[{,] *\w+: /[^\s"',{}]*\{`)

// syntaxHint names a character of a line that is not to YAML what it is to the eye, "" for none. Most come along when text is copied from a page.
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
