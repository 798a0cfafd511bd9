// Package cli builds and runs the command line of a holon program.
//
// Each heading of --help has a folder, in which each command has a file with its name:
//   - start: Start here
//   - inspect: See what runs
//   - operate: Operate
//   - data: Events and data
//   - accounts: Accounts
//   - tools: Other tools
//
// root.go joins these lists into one cobra command, and turns errors into messages and exit codes. custom_commands.go adds the
// program's own commands. The folders share code only through package cmdutil, which also has the layout of the help.
package cli
