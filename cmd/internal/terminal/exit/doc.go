// Package exit defines the program's exit codes. Its [Error] carries an exit code and the user's next step, and [MessageAndCode] turns any
// error into a message and an exit code.
package exit
