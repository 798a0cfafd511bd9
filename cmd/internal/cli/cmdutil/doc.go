// Package cmdutil holds the code that several groups of commands share.
//
//   - [NodeFinder] finds the running nodes from the flags, and [ClusterClient] and [SendToAllNodes] reach the rest of the cluster.
//   - flags.go adds the flags of the settings, and help.go lays out the help.
//   - command.go has the wrappers of commands, and the text of errors.
//   - [ProgressPrinter] and table_cells.go format output, and advice.go suggests what to run next.
//   - signals.go handles Ctrl-C, and open_console.go opens the console in a browser.
package cmdutil
