package terminal

import (
	"encoding/json"
	"regexp"
	"strings"
)

// BuiltInCommands are the built-in commands. Only before one of them is the word holon known to mean the program.
var BuiltInCommands = strings.Fields(`apikey backup canary chaos cluster compact completion config console db demo describe dev drain events explain fleet-node
	health help log-level man mcp members meter move new openapi registry requests restart restore routes run schedules services token top undrain
	user version why-not-ready`)

const quotedTextPattern = `"(?:[^"\\\n]|\\.)*"`

var (
	jsonStringPattern = regexp.MustCompile(quotedTextPattern)
	// commandPattern finds a command to type. It also finds the data that a message repeats, so that Rename passes over it: text in quotes, and
	// numbered lines of a file.
	commandPattern = regexp.MustCompile(quotedTextPattern + `|(?m:^[ >]*\d+ \| .*)|(^|[\s(\x60])holon( (?:` + strings.Join(BuiltInCommands, "|") + `)(?:[^\w@/=-]|$))`)
)

// ReplaceProgramName puts a program's name into the commands that a text tells the user to type. Any other holon stays: it may be the name of a role,
// a node or a folder. If the text is a JSON document, each of its strings is renamed as a text.
func ReplaceProgramName(text, program string) string {
	switch {
	case program == "" || program == "holon" || !strings.Contains(text, "holon "):
		return text
	case json.Valid([]byte(text)):
		return jsonStringPattern.ReplaceAllStringFunc(text, func(literal string) string { return replaceInJSONString(literal, program) })
	default:
		return replaceInText(text, program)
	}
}

func replaceInJSONString(literal, program string) string {
	var value string
	if json.Unmarshal([]byte(literal), &value) != nil || replaceInText(value, program) == value {
		return literal
	}
	renamed, _ := json.Marshal(replaceInText(value, program)) // it takes any string
	return string(renamed)
}

func replaceInText(text, program string) string {
	return commandPattern.ReplaceAllStringFunc(text, func(found string) string {
		if m := commandPattern.FindStringSubmatch(found); m[2] != "" {
			return m[1] + program + m[2]
		}
		return found
	})
}
