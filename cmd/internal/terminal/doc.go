// Package terminal formats the output of commands, and keeps untrusted text from controlling the terminal.
//
// [Table] and [OutputFormat] print results as a table or as JSON, and format.go formats single values. [SafeWriter] escapes control
// characters. [ReplaceProgramName] puts a program's own name into the commands that a message suggests. terminal.go reads the
// terminal's size and single keys.
//
// Commands and the log never pass control characters, line separators such as U+2028, or invisible characters to the terminal. They print
// an escape such as \u2028 instead, or a blank in a table. JSON output keeps its meaning.
package terminal
