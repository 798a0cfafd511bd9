package settings

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/configs/runtime/loader"
)

// newStoreVariable replaces the flag --new-store in an embedded node. Its value is MODULES@TIME, and counts only within an hour of that
// time. A forgotten variable would otherwise hide every later loss of the modules' data.
const newStoreVariable = "HOLON_NEW_STORE"

// newStoresFromEnv returns the modules in newStoreVariable, or nil if its time is missing or too far away.
func newStoresFromEnv(env []string) []string {
	names, stamp, _ := strings.Cut(program.Getenv(env, newStoreVariable), "@")
	if at, err := time.Parse(time.RFC3339, stamp); err != nil || time.Since(at).Abs() > time.Hour {
		return nil
	}
	return strings.Split(names, ",")
}

// advicePattern matches a command or a flag in a message. The first group is a command that needs the program's modules, the second
// a flag, and the third the word after the flag. The flags of commands other than run are valid as they are, so they match no group.
var advicePattern = regexp.MustCompile(`\bholon run\b|\b(?:(holon (?:check|db copy|db init))|run the command|holon (?:` +
	strings.Join(terminal.BuiltInCommands, "|") + `))\b[^\n;(]*|(?:^|[ (])(--[a-z-]+|-m\b)(?: (\w[\w-]*(?:,[\w-]+)*))?`)

// flagReplacements maps the flags of `holon run` to the settings and variables that replace them.
var flagReplacements = sync.OnceValue(func() map[string]string {
	all := map[string]string{"-m": "the setting modules", "--token": "the variable " + TokenVariable, "--config": "the variable HOLON_CONFIG"}
	defaults, _ := loader.Load(loader.Sources{File: "none"}, nil) // the result lists the settings even after an error
	for _, e := range defaults.Entries() {
		all[e.Flag] = "the setting " + e.Key
	}
	return all
})

// ExplainFlags adds a note to a message that advises `holon run` or its flags, which an application with an embedded node lacks. The
// message itself stays unchanged, because it may quote the application's own text.
func ExplainFlags(message string, env []string) string {
	const heading = "   (in an embedded node: "
	has := func(s string) bool { return strings.Contains(message, s) }
	mayHaveAdvice := has("--") || has("-m") || has("holon ")
	if has(heading) || !mayHaveAdvice {
		return message
	}
	var notes []string
	for _, m := range advicePattern.FindAllStringSubmatch(message, -1) {
		note := ""
		command := m[1]
		flag := m[2]
		value := m[3]
		switch {
		case m[0] == "holon run":
			note = "start your application in place of holon run"
		case command != "":
			note = command + " needs your modules, so run it through Program.Main"
		case flag == "--new-store" && value != "": // a refusal may name only the next module, so keep the modules that are already set
			note = "for --new-store " + value + ", start within an hour with the variable " + newStoreVariable + "=" +
				strings.Join(append(newStoresFromEnv(env), value), ",") + "@" + time.Now().UTC().Format(time.RFC3339)
		case flagReplacements()[flag] != "":
			note = flag + " is " + flagReplacements()[flag]
		}
		if note != "" && !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}
	if notes == nil {
		return message
	}
	return message + heading + strings.Join(notes, "; ") + ")"
}
