// Package exit has the exit codes of the program, and errors that carry the command to type next.
package exit
