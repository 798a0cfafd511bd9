package terminal

import (
	"encoding/json"
	"regexp"
	"strings"
)

// BuiltInCommands lists the top-level commands of every program. ReplaceProgramName replaces "holon" only in front of one of them.
var BuiltInCommands = strings.Fields(`apikey backup canary chaos check cluster compact completion config console db demo describe dev drain events explain
	fleet-node flows get health help log-level man mcp members meter move new openapi org registry requests restart restore routes
	run schedules services tenants token top undrain user version why-not-ready`)

const quotedTextPattern = `"(?:[^"\\\n]|\\.)*"`

var (
	jsonStringPattern = regexp.MustCompile(quotedTextPattern)
	// commandPattern matches a suggested command, such as "holon run". It also matches quoted text and the numbered lines of a file
	// excerpt. These are user data, and replaceProgramNameInText leaves them unchanged.
	commandPattern = regexp.MustCompile(quotedTextPattern + `|(?m:^[ >]*\d+ \| .*)|(^|[\s(\x60])holon( (?:` + strings.Join(BuiltInCommands, "|") + `)(?:[^\w@/=-]|$))`)
)

// ReplaceProgramName puts the program's name into the commands that a message suggests: "holon run" becomes "shop run". Any other
// "holon" stays, because it may name a role, a node or a folder. In a JSON document, each string is treated as a separate text.
func ReplaceProgramName(text, program string) string {
	if program == "" || program == "holon" || !strings.Contains(text, "holon ") {
		return text
	}
	return rewriteTexts(text, func(text string) string { return replaceProgramNameInText(text, program) })
}

// AdaptAdvice is like ReplaceProgramName, but applies explainFlags instead if that is not nil, as in an embedded node.
func AdaptAdvice(text, program string, explainFlags func(string) string) string {
	if explainFlags != nil {
		return rewriteTexts(text, explainFlags)
	}
	return ReplaceProgramName(text, program)
}

// rewriteTexts applies rewrite to a text, or to each string of a JSON document.
func rewriteTexts(text string, rewrite func(string) string) string {
	if !json.Valid([]byte(text)) {
		return rewrite(text)
	}
	return jsonStringPattern.ReplaceAllStringFunc(text, func(literal string) string {
		var value string
		if json.Unmarshal([]byte(literal), &value) != nil || rewrite(value) == value {
			return literal
		}
		rewritten, _ := json.Marshal(rewrite(value)) // a string always marshals
		return string(rewritten)
	})
}

func replaceProgramNameInText(text, program string) string {
	return commandPattern.ReplaceAllStringFunc(text, func(found string) string {
		if m := commandPattern.FindStringSubmatch(found); m[2] != "" {
			return m[1] + program + m[2]
		}
		return found
	})
}
